//! An RDB file, read and written with one key in memory at a time.
//!
//! ```text
//! file     "REDIS" and four digits, or "VALKEY" and three; items; END; a CRC-64
//! item     an opcode and its operands, or a type, a key and a value
//! ```
//!
//! Some opcodes apply to the next key, such as its expiry time. Other items may come in between.

use std::io::{self, Read, Seek, SeekFrom, Write};

use super::decode::{self, Allowance, Input, Templates};
use super::format::{CRC, Checksum, Dialect, VERSION_9, VERSION_10, VERSION_11, kind, opcode};
use super::{Error, Record, encode};

const HEADER_BYTES: usize = 9;

/// Earlier files end without a checksum.
const FIRST_VERSION_WITH_CHECKSUM: u32 = 5;

pub fn is_rdb(start: &[u8]) -> bool {
    start.starts_with(b"REDIS0") || start.starts_with(b"VALKEY")
}

/// What a file holds.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// A key, which may have expired.
    Record(Record),
    /// The code of a function library.
    Library(Vec<u8>),
    /// A fact about the file or its writer, such as `redis-ver`.
    Aux { name: Vec<u8>, value: Vec<u8> },
    /// Something that a [`Record`] cannot hold. `what` names it for the user.
    Unsupported { database: u64, key: Option<Vec<u8>>, what: String },
}

pub struct Reader<R> {
    input: Input<R>,
    version: u32,
    dialect: Dialect,
    value_memory_bytes_max: usize,
    database: u64,
    key: Option<Vec<u8>>,
    next: Attributes,
    templates: Templates,
    has_ended: bool,
}

/// The properties that earlier opcodes have given to the next key.
#[derive(Default)]
struct Attributes {
    expires_at_ms: Option<i64>,
    has_metadata: bool,
}

impl<R: Read> Reader<R> {
    /// Reads the header. `source` should be buffered.
    pub fn new(source: R, value_memory_bytes_max: usize) -> Result<Reader<R>, Error> {
        let mut input = Input::of_file(source);
        let header: [u8; HEADER_BYTES] = input.array().map_err(|error| match error {
            Error::Truncated => Error::NotRdb,
            error => error,
        })?;
        let digits = header.strip_prefix(b"REDIS").or_else(|| header.strip_prefix(b"VALKEY"));
        let version = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        let version = version.ok_or(Error::NotRdb)?;
        let dialect = Dialect::of_file_version(version).ok_or(Error::Version(version))?;
        Ok(Reader {
            input,
            version,
            dialect,
            value_memory_bytes_max,
            database: 0,
            key: None,
            next: Attributes::default(),
            templates: Templates::default(),
            has_ended: false,
        })
    }

    /// The number of bytes consumed.
    pub fn offset(&self) -> u64 {
        self.input.offset()
    }

    /// After an error, the key whose value was being read.
    pub fn current_key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    /// Returns `None` at the end. Only then has the checksum been verified.
    pub fn next_item(&mut self) -> Result<Option<Item>, Error> {
        while !self.has_ended {
            self.input.allowance = Allowance::new(self.value_memory_bytes_max);
            if let Some(item) = self.step()? {
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    /// Reads one opcode or key.
    fn step(&mut self) -> Result<Option<Item>, Error> {
        let input = &mut self.input;
        let next = &mut self.next;
        let database = self.database;
        let unsupported = |what| Ok(Some(Item::Unsupported { database, key: None, what }));
        match input.byte()? {
            opcode::END => self.end()?,
            opcode::SELECT_DATABASE => self.database = input.length()?,
            opcode::EXPIRE_MS => {
                // Redis loads a key with the time -1 as a key that does not expire.
                next.expires_at_ms =
                    Some(i64::from_le_bytes(input.array()?)).filter(|it| *it != -1);
            }
            opcode::EXPIRE_SECONDS => {
                next.expires_at_ms = Some(i64::from(i32::from_le_bytes(input.array()?)) * 1000);
            }
            // Hints for sizing hash tables and for eviction, which are not data.
            opcode::RESIZE_DATABASE => input.skip_lengths(2)?,
            opcode::SLOT_INFO => input.skip_lengths(3)?,
            opcode::IDLE => input.skip_lengths(1)?,
            opcode::FREQUENCY => input.skip(1)?,
            opcode::NO_EVICTION if self.dialect == Dialect::Redis => {}
            opcode::HASH_TEMPLATE if self.dialect == Dialect::Redis => {
                self.templates.read_one(input)?;
            }
            opcode::AUX => {
                return Ok(Some(Item::Aux { name: input.string()?, value: input.string()? }));
            }
            opcode::FUNCTION => return Ok(Some(Item::Library(input.string()?))),
            opcode::MODULE_AUX => {
                let name = decode::skip_module(input)?;
                return unsupported(format!("the global data of module type {name}"));
            }
            opcode::VALKEY_SLOT_IMPORT if self.dialect == Dialect::Valkey => {
                return unsupported(decode::skip_slot_import(input)?);
            }
            opcode::KEY_METADATA => {
                decode::skip_key_metadata(input)?;
                next.has_metadata = true;
            }
            // It may be a new opcode, which no key follows.
            byte if byte > kind::LAST_KNOWN => return Err(Error::UnknownType(byte)),
            kind => return self.key_and_value(kind),
        }
        Ok(None)
    }

    fn key_and_value(&mut self, kind: u8) -> Result<Option<Item>, Error> {
        let Attributes { expires_at_ms, has_metadata } = std::mem::take(&mut self.next);
        let database = self.database;
        self.key = Some(self.input.string()?);
        let format = (self.dialect, self.version);
        let what = match decode::value_in_file(&mut self.input, kind, format, &self.templates) {
            Ok(_) if has_metadata => decode::KEY_WITH_METADATA.to_owned(),
            // Bugs in old versions left empty collections, which Redis skips too.
            Ok(value) if value.is_void() => {
                self.key = None;
                return Ok(None);
            }
            Ok(value) => {
                value.validate().map_err(Error::Malformed)?;
                let key = self.key.take().unwrap_or_default();
                return Ok(Some(Item::Record(Record { database, key, expires_at_ms, value })));
            }
            Err(Error::Unsupported(what)) => what,
            Err(error) => return Err(error),
        };
        Ok(Some(Item::Unsupported { database, key: self.key.take(), what }))
    }

    fn end(&mut self) -> Result<(), Error> {
        if self.version >= FIRST_VERSION_WITH_CHECKSUM {
            let computed = self.input.checksum();
            // With `rdbchecksum no`, Redis writes 0.
            let stored = u64::from_le_bytes(self.input.array()?);
            if stored != 0 && Some(stored) != computed {
                return Err(Error::Checksum);
            }
        }
        self.has_ended = true;
        Ok(())
    }
}

/// Writes a file in the oldest version that holds its values. [`finish`](Writer::finish) puts that
/// version into the header.
pub struct Writer<W> {
    output: W,
    dialect: Dialect,
    database: Option<u64>,
    bytes: u64,
    /// The versions that hold every value so far, oldest first, each with the file's checksum.
    candidates: Vec<(u16, Checksum)>,
}

fn header(version: u16) -> Vec<u8> {
    match Dialect::of_version(version.into()) {
        Some(Dialect::Valkey) => format!("VALKEY{version:03}").into_bytes(),
        _ => format!("REDIS{version:04}").into_bytes(),
    }
}

impl<W: Write + Seek> Writer<W> {
    /// The dialect matters only if the fields of a hash expire.
    pub fn new(mut output: W, dialect: Dialect) -> io::Result<Writer<W>> {
        let newest = dialect.version_of_field_deadlines();
        let candidates = [VERSION_9, VERSION_10, VERSION_11, newest].map(|version| {
            let mut checksum = CRC.digest();
            checksum.update(&header(version));
            (version, checksum)
        });
        output.write_all(&header(VERSION_11))?;
        Ok(Writer {
            output,
            dialect,
            database: None,
            bytes: HEADER_BYTES as u64,
            candidates: candidates.into(),
        })
    }

    /// The value must be valid, and no key may be written twice to one database.
    pub fn write(&mut self, record: &Record) -> io::Result<()> {
        let mut bytes = Vec::new();
        if self.database.replace(record.database) != Some(record.database) {
            bytes.push(opcode::SELECT_DATABASE);
            encode::length(&mut bytes, record.database);
        }
        if let Some(expires_at_ms) = record.expires_at_ms {
            bytes.push(opcode::EXPIRE_MS);
            bytes.extend(expires_at_ms.to_le_bytes());
        }
        let (kind, version) = encode::kind_and_version(&record.value, self.dialect);
        self.candidates.retain(|(candidate, _)| *candidate >= version);
        bytes.push(kind);
        encode::string(&mut bytes, &record.key);
        encode::value(&mut bytes, &record.value, self.dialect);
        self.put(&bytes)
    }

    pub fn write_library(&mut self, code: &[u8]) -> io::Result<()> {
        self.candidates.retain(|(candidate, _)| *candidate >= VERSION_10);
        let mut bytes = vec![opcode::FUNCTION];
        encode::string(&mut bytes, code);
        self.put(&bytes)
    }

    /// Whether Redis 5 and 6 can load what has been written so far.
    pub fn suits_redis_6(&self) -> bool {
        self.candidates.iter().any(|(version, _)| *version == VERSION_9)
    }

    /// Whether a field that expires has been written, so that only one dialect loads the file.
    pub fn has_field_deadlines(&self) -> bool {
        self.candidates.iter().all(|(version, _)| *version > VERSION_11)
    }

    /// Ends the file and flushes it, but does not sync it.
    pub fn finish(mut self) -> io::Result<W> {
        self.put(&[opcode::END])?;
        let (version, checksum) = self.candidates.remove(0);
        let end = self.output.stream_position()?;
        self.output.seek(SeekFrom::Start(end.saturating_sub(self.bytes)))?;
        self.output.write_all(&header(version))?;
        self.output.seek(SeekFrom::Start(end))?;
        self.output.write_all(&checksum.finalize().to_le_bytes())?;
        self.output.flush()?;
        Ok(self.output)
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len() as u64;
        self.candidates.iter_mut().for_each(|(_, checksum)| checksum.update(bytes));
        self.output.write_all(bytes)
    }
}
