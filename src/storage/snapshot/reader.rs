//! Streams a snapshot file, one frame in memory at a time.
//!
//! Each frame is verified before its content is used. Its claimed length is checked against the
//! rest of the file and the size limit before any memory is allocated for it (S98).

use std::path::{Path, PathBuf};

use super::error::SnapshotError;
use super::format::{
    self, FORMAT_VERSION, FRAME_HEAD_BYTES, FrameHead, Header, ITEM_HEAD_BYTES, Kind,
    PAYLOAD_BYTES_MAX,
};
use crate::storage::disk::DiskReader;

/// Reads the items of a snapshot in order.
#[derive(Debug)]
pub struct Reader<R> {
    source: R,
    /// The file's path, for error messages.
    file: PathBuf,
    length_bytes: u64,
    /// Where the next frame begins.
    offset_bytes: u64,
    /// The CRC of the previous frame.
    crc: u32,
    header: Header,
    /// The verified payload of the current frame.
    block: Vec<u8>,
    /// The offset of the next item in `block`.
    at: usize,
    items: u64,
    ended: bool,
}

/// Statistics of a fully verified snapshot.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Summary {
    /// Its header.
    pub header: Header,
    /// The length of the file.
    pub file_bytes: u64,
    /// The number of items.
    pub items: u64,
    /// Their total length.
    pub item_bytes: u64,
    /// The length of the longest item.
    pub longest_item_bytes: u64,
}

impl<R: DiskReader> Reader<R> {
    /// Reads and checks the header.
    pub fn open(source: R, file: &Path) -> Result<Reader<R>, SnapshotError> {
        let mut reader = Reader {
            length_bytes: 0,
            source,
            file: file.to_path_buf(),
            offset_bytes: 0,
            crc: 0,
            header: Header::default(),
            block: Vec::new(),
            at: 0,
            items: 0,
            ended: false,
        };
        reader.length_bytes = reader.source.length_bytes().map_err(|source| reader.io(source))?;
        reader.read_header()?;
        Ok(reader)
    }

    /// The snapshot's header.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// The next item. `None` means that the end was reached and the whole file is intact. After an
    /// error, all later calls fail too.
    pub fn next_item(&mut self) -> Result<Option<&[u8]>, SnapshotError> {
        while self.at == self.block.len() {
            if self.ended {
                return Ok(None);
            }
            let begin = self.offset_bytes;
            let checked = match self.read_frame()? {
                Kind::Block => Ok(()),
                Kind::End => self.check_end(),
                Kind::Header => Err("it has a second header"),
            };
            if let Err(reason) = checked {
                // Rewind and spoil the CRC, so that every later call fails at this frame too.
                self.block.clear();
                self.offset_bytes = begin;
                self.crc = !self.crc;
                return Err(self.damaged(reason));
            }
        }
        let begin = self.at + ITEM_HEAD_BYTES;
        let length = (begin <= self.block.len()).then(|| format::u32_at(&self.block, self.at));
        let end = length.and_then(|length| begin.checked_add(length as usize));
        let Some(end) = end.filter(|&end| end <= self.block.len()) else {
            return Err(self.damaged("a block has a valid checksum but malformed items"));
        };
        self.at = end;
        self.items += 1;
        Ok(Some(&self.block[begin..end]))
    }

    /// Reads and verifies the rest of the file.
    pub fn verify(mut self) -> Result<Summary, SnapshotError> {
        let mut item_bytes = 0;
        let mut longest_item_bytes = 0;
        while let Some(item) = self.next_item()? {
            item_bytes += item.len() as u64;
            longest_item_bytes = longest_item_bytes.max(item.len() as u64);
        }
        let Reader { header, length_bytes, items, .. } = self;
        Ok(Summary { header, file_bytes: length_bytes, items, item_bytes, longest_item_bytes })
    }

    fn read_header(&mut self) -> Result<(), SnapshotError> {
        if self.read_frame()? != Kind::Header {
            return Err(self.damaged("it does not begin with a header"));
        }
        let Some((version, rest)) = format::split_version(&self.block) else {
            return Err(self.damaged("its header has no version"));
        };
        if version != FORMAT_VERSION {
            let file = self.file.clone();
            return Err(SnapshotError::UnknownFormat {
                file,
                found: version,
                known: FORMAT_VERSION,
            });
        }
        self.header = format::decode_header(rest).map_err(|reason| self.damaged(reason))?;
        self.block.clear();
        Ok(())
    }

    /// Reads the next frame, and advances only if its CRC is valid.
    fn read_frame(&mut self) -> Result<Kind, SnapshotError> {
        let mut block = std::mem::take(&mut self.block);
        self.at = 0;
        let left = self.length_bytes - self.offset_bytes;
        let Some(left) = left.checked_sub(FRAME_HEAD_BYTES as u64) else {
            return Err(self.damaged("it ends too early"));
        };
        let mut head = [0; FRAME_HEAD_BYTES];
        self.read_at(self.offset_bytes, &mut head)?;
        let Some(head) = FrameHead::decode(&head) else {
            return Err(self.damaged("no snapshot frame begins here"));
        };
        let length = head.payload_bytes;
        if u64::from(length) > left || length as usize > PAYLOAD_BYTES_MAX {
            return Err(self.damaged("it ends too early, or the length here is wrong"));
        }
        block.resize(length as usize, 0);
        self.read_at(self.offset_bytes + FRAME_HEAD_BYTES as u64, &mut block)?;
        let crc = format::crc(self.crc, head.kind, &block);
        if crc != head.crc {
            return Err(self.damaged("the checksum is wrong"));
        }
        self.block = block;
        self.crc = crc;
        self.offset_bytes += (FRAME_HEAD_BYTES + self.block.len()) as u64;
        Ok(head.kind)
    }

    fn check_end(&mut self) -> Result<(), &'static str> {
        if self.block != self.items.to_le_bytes() {
            return Err("its item count is wrong");
        }
        if self.offset_bytes != self.length_bytes {
            return Err("it has bytes after its end frame");
        }
        self.block.clear();
        self.ended = true;
        Ok(())
    }

    fn read_at(&self, offset_bytes: u64, bytes: &mut [u8]) -> Result<(), SnapshotError> {
        self.source.read_at(offset_bytes, bytes).map_err(|source| self.io(source))
    }

    fn damaged(&self, reason: &'static str) -> SnapshotError {
        let file = self.file.clone();
        let offset_bytes = self.offset_bytes;
        SnapshotError::Damaged { file, offset_bytes, reason }
    }

    fn io(&self, source: std::io::Error) -> SnapshotError {
        SnapshotError::Io { doing: "reading", file: self.file.clone(), source }
    }
}
