//! A real server's records: a file with one line for each answer that has written any.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use serde_json::{Deserializer, Value};

use crate::lab::course::scratch::limits::SCRATCH_DISK_BYTES_MAX;

pub struct Disk {
    file: File,
    path: PathBuf,
}

impl Disk {
    pub fn open(path: &Path) -> io::Result<Disk> {
        fs::create_dir_all(path.with_file_name(""))?;
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        file.try_lock().map_err(|_| io::Error::other("another cluster is using it"))?;
        path.ancestors().skip(1).take(2).try_for_each(|it| File::open(it)?.sync_all())?;
        Ok(Disk { file, path: path.into() })
    }

    /// Reads all records, and removes a torn last line.
    pub fn recover(&mut self) -> io::Result<Vec<Value>> {
        let mut bytes = Vec::new();
        self.file.rewind()?;
        self.file.read_to_end(&mut bytes)?;
        bytes.truncate(bytes.iter().rposition(|&it| it == b'\n').map_or(0, |at| at + 1));
        let lines: Result<Vec<Vec<Value>>, _> =
            Deserializer::from_slice(&bytes).into_iter().collect();
        let lines = lines.map_err(|error| unusable(&format!("damaged ({error})")))?;
        // After a failed sync, what was read may be only in the page cache, so it is written again.
        self.file.rewind()?;
        self.file.write_all(&bytes)?;
        self.file.set_len(bytes.len() as u64)?;
        self.file.sync_data().map(|()| lines.concat())
    }

    /// A crash leaves either the old records or the new ones.
    pub fn replace(&mut self, records: &[Value]) -> io::Result<()> {
        let mut new = Disk::open(&self.path.with_extension("new"))?;
        new.file.set_len(0)?;
        new.append(records)?;
        fs::rename(&new.path, &self.path)?;
        self.file = new.file;
        File::open(self.path.with_file_name(""))?.sync_all()
    }

    pub fn append(&mut self, records: &[Value]) -> io::Result<()> {
        let line = serde_json::to_string(records)? + "\n";
        if self.file.stream_position()? + line.len() as u64 > SCRATCH_DISK_BYTES_MAX {
            return Err(unusable("full"));
        }
        self.file.write_all(line.as_bytes())?;
        self.file.sync_data()
    }
}

fn unusable(why: &str) -> io::Error {
    io::Error::other(format!("its file in data/ is {why}. Remove data/ to start a new cluster"))
}
