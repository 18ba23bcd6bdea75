//! An append-only file of records that survives a power loss.
//!
//! ```text
//! record = length (4 bytes) | checksum of the body (4) | checksum of the header (4) | body
//! ```
//!
//! Each record is synced before the next one is written, so a crash can tear only the last record.
//! No acknowledgement depended on that record, and recovery removes it. A bad record
//! that is followed by another one had been synced, so the disk has damaged it. Removing it could
//! lose acknowledged writes, and recovery refuses to start instead.
//!
//! One kind of damage cannot be distinguished from a torn write, and is treated the same way:
//! damage that begins in the last record, or that destroys every header from some record to the end
//! of the file.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

const HEADER_BYTES: usize = 12;
const BODY_BYTES_MAX: u32 = 16 << 20;

pub struct LogFile {
    file: File,
    length: usize,
}

impl LogFile {
    /// Creates a file with its first record. The rename makes it appear whole or not at all.
    pub fn create(path: &Path, first_record: &[u8]) -> io::Result<()> {
        let temporary = path.with_added_extension("new");
        LogFile { file: File::create(&temporary)?, length: 0 }.append_and_sync(first_record)?;
        fs::rename(temporary, path)
    }

    /// Opens a file and returns its records, of which there is at least one. All are durable.
    pub fn open(path: &Path) -> io::Result<(LogFile, Vec<Vec<u8>>)> {
        let mut file = File::options().read(true).write(true).open(path)?;
        file.try_lock().map_err(|_| io::Error::other("another server is using this file"))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;

        let mut records = Vec::new();
        let mut last_offset = 0;
        let mut length = 0;
        while let Some(body) = record_at(&bytes, length) {
            last_offset = length;
            length += HEADER_BYTES + body.len();
            records.push(body.to_vec());
        }
        if records.is_empty() || is_followed_by_record(&bytes, length) {
            let text = format!("damaged at byte {length}, or not a log; the file is unchanged");
            return Err(io::Error::other(text));
        }
        if length < bytes.len() {
            log::warn!("removing a torn write of {} bytes", bytes.len() - length);
            file.set_len(length as u64)?;
        }
        // Reading the last record does not prove that it is on the disk: it may be only in the
        // kernel's cache. Nor is a sync enough. After a failed sync, Linux keeps the pages but
        // marks them clean, so later syncs skip them, and a power loss would leave a hole in the
        // log. Writing the same bytes again makes the pages dirty.
        file.seek(SeekFrom::Start(last_offset as u64))?;
        file.write_all(&bytes[last_offset..length])?;
        file.sync_all()?;
        // A file's name is durable only once its directory is synced.
        File::open(path.canonicalize()?.parent().expect("a file is in a directory"))?.sync_all()?;
        Ok((LogFile { file, length }, records))
    }

    /// Appends a record, and returns once it is on the disk.
    pub fn append_and_sync(&mut self, body: &[u8]) -> io::Result<()> {
        assert!(
            (1..=BODY_BYTES_MAX as usize).contains(&body.len()),
            "recovery can read the record"
        );
        let record = [&header(self.length, body.len() as u32, crc32(body)), body].concat();
        self.file.write_all(&record)?;
        self.file.sync_data()?;
        self.length += record.len();
        Ok(())
    }
}

/// The header's checksum also covers its offset in the file. A copy of a record inside a client's
/// value is therefore not mistaken for a record.
fn header(offset: usize, length: u32, body_checksum: u32) -> Vec<u8> {
    let fields = [length.to_le_bytes(), body_checksum.to_le_bytes()].concat();
    let checksum = crc32(&[&fields[..], &(offset as u64).to_le_bytes()].concat());
    [&fields[..], &checksum.to_le_bytes()].concat()
}

/// The length and the checksum of the body, if there is a valid header at `offset`.
fn header_at(bytes: &[u8], offset: usize) -> Option<(usize, u32)> {
    let found = bytes.get(offset..)?.get(..HEADER_BYTES)?;
    let length = u32::from_le_bytes(*found.first_chunk()?);
    let checksum = u32::from_le_bytes(*found[4..].first_chunk()?);
    let is_valid =
        (1..=BODY_BYTES_MAX).contains(&length) && found == header(offset, length, checksum);
    is_valid.then_some((length as usize, checksum))
}

/// The body of the record at `offset`, if the record is complete and intact.
fn record_at(bytes: &[u8], offset: usize) -> Option<&[u8]> {
    let (length, checksum) = header_at(bytes, offset)?;
    bytes[offset + HEADER_BYTES..].get(..length).filter(|body| crc32(body) == checksum)
}

/// Whether more was written after the bad record at `offset`, which shows that it had been synced.
fn is_followed_by_record(bytes: &[u8], offset: usize) -> bool {
    match header_at(bytes, offset) {
        Some((length, _)) => offset + HEADER_BYTES + length < bytes.len(),
        None => (offset..bytes.len()).any(|later| header_at(bytes, later).is_some()),
    }
}

/// CRC-32, as in zip and Ethernet. The table holds the result of eight one-bit steps.
fn crc32(bytes: &[u8]) -> u32 {
    static TABLE: std::sync::LazyLock<[u32; 256]> = std::sync::LazyLock::new(|| {
        let step = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xEDB8_8320);
        std::array::from_fn(|byte| (0..8).fold(byte as u32, step))
    });
    let table = &*TABLE;
    !bytes.iter().fold(!0, |crc, byte| (crc >> 8) ^ table[(crc as u8 ^ byte) as usize])
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORDS: [&[u8]; 3] = [b"owner", b"first", b"second"];

    /// Opens a file of `RECORDS` once for each of its offsets, after `harm` at that offset.
    fn open_harmed(
        name: &str,
        harm: impl Fn(&mut Vec<u8>, usize),
        check: impl Fn(bool, io::Result<(LogFile, Vec<Vec<u8>>)>, &Path, &[u8]),
    ) {
        let path = std::env::temp_dir().join(format!("mini-{name}-{}", std::process::id()));
        LogFile::create(&path, RECORDS[0]).expect("create");
        for record in &RECORDS[1..] {
            LogFile::open(&path).expect("open").0.append_and_sync(record).expect("append");
        }
        let whole = fs::read(&path).expect("read");
        for offset in 0..whole.len() {
            let mut bytes = whole.clone();
            harm(&mut bytes, offset);
            fs::write(&path, &bytes).expect("write");
            let is_in_last = offset >= whole.len() - HEADER_BYTES - RECORDS[2].len();
            check(is_in_last, LogFile::open(&path), &path, &bytes);
        }
        fs::remove_file(path).expect("remove");
    }

    #[test]
    fn only_the_last_record_may_be_bad() {
        let flip = |bytes: &mut Vec<u8>, offset: usize| bytes[offset] ^= 4;
        open_harmed("flip", flip, |is_in_last, opened, path, bytes| {
            let records = opened.ok().map(|(_, records)| records);
            assert_eq!(records.is_some(), is_in_last);
            match records {
                Some(records) => assert_eq!(records, RECORDS[..2]),
                None => assert_eq!(fs::read(path).expect("read"), bytes),
            }
        });
    }

    #[test]
    fn appending_continues_after_a_torn_write() {
        open_harmed("tear", Vec::truncate, |is_in_last, opened, path, _| {
            if is_in_last {
                opened.expect("open").0.append_and_sync(b"next").expect("append");
                let (_, records) = LogFile::open(path).expect("open again");
                assert_eq!(records, [RECORDS[0], RECORDS[1], b"next"]);
            }
        });
    }

    #[test]
    fn zeros_from_an_earlier_record_to_the_end_are_damage() {
        let in_second_body = 2 * HEADER_BYTES + RECORDS[0].len() + 1;
        let wipe = |bytes: &mut Vec<u8>, _| bytes[in_second_body..].fill(0);
        open_harmed("wipe", wipe, |_, opened, _, _| assert!(opened.is_err()));
    }

    #[test]
    fn the_checksum_is_the_standard_one() {
        assert_eq!(crc32(b"123456789"), 0xCBF4_3926);
    }
}
