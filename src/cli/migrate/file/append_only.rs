//! Redis' append-only data: an RDB file, the *base*, and the commands that have followed it.
//!
//! Before Redis 7.0, both are in one file. Since then they are separate files in a directory, and a
//! manifest lists them. Only Redis can replay all of its commands exactly, so the base is imported
//! only if no command follows it. A base without its manifest is refused, because it may be
//! outdated.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::cli::exit::{DAMAGED, Failure};

/// A manifest has one short line for each file.
const MANIFEST_BYTES_MAX: u64 = 1 << 20;

pub const HAS_COMMANDS: &str = "it is append-only data with commands, which only Redis can replay";
pub const LACKS_MANIFEST: &str =
    "it is only the base file of an append-only directory, and may lack the later writes";

/// The refusal of append-only data, with the way to a file that can be imported.
pub fn refusal(name: &Path, why: &str) -> Failure {
    let text = format!(
        "{} cannot be used: {why}. For a complete file, run `redis-cli SAVE` against the Redis \
         that wrote it, and import the new dump.rdb. If that Redis is gone, first copy its \
         appendonlydir or appendonly.aof into an empty directory DIR, and start \
         `redis-server --appendonly yes --dir DIR`",
        name.display()
    );
    Failure::new(DAMAGED, text)
}

struct Manifest {
    path: PathBuf,
    base: Option<PathBuf>,
    /// The files of commands.
    increments: Vec<PathBuf>,
}

impl Manifest {
    /// Each line has pairs of words, as in `file appendonly.aof.1.base.rdb seq 1 type b`. Returns
    /// `None` if the file is anything else.
    fn read(path: PathBuf) -> Option<Manifest> {
        if path.extension()? != "manifest" || !path.is_file() {
            return None;
        }
        let text = io::read_to_string(File::open(&path).ok()?.take(MANIFEST_BYTES_MAX)).ok()?;
        let mut manifest = Manifest { path, base: None, increments: Vec::new() };
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let words = Vec::from_iter(line.split_whitespace());
            let (pairs, _) = words.as_chunks();
            let field = |name| pairs.iter().find(|[it, _]| *it == name).map(|[_, value]| *value);
            let file = manifest.path.with_file_name(field("file")?);
            match field("type")? {
                "b" => manifest.base = Some(file),
                // A rewrite has replaced this file.
                "h" => {}
                _ => manifest.increments.push(file),
            }
        }
        Some(manifest)
    }

    fn includes(&self, file: &Path) -> bool {
        let mut files = self.base.iter().chain(&self.increments).chain([&self.path]);
        files.any(|it| it.file_name() == file.file_name())
    }
}

/// If `path` is an append-only directory or one of its files, returns the base file, provided that
/// it holds all of the data.
pub fn complete_base(path: &Path) -> Result<Option<PathBuf>, Failure> {
    let is_directory = path.is_dir();
    let directory = if is_directory { path.to_owned() } else { path.with_file_name(".") };
    let manifests = files_in(&directory).filter_map(Manifest::read);
    let mut manifests = manifests.filter(|it| is_directory || it.includes(path));
    let Some(Manifest { base, increments, .. }) = manifests.next() else {
        // A base is usually marked, but a replica may use its primary's RDB file as it is.
        let is_base = path.is_file() && path.to_string_lossy().ends_with(".base.rdb");
        return if is_base { Err(refusal(path, LACKS_MANIFEST)) } else { Ok(None) };
    };
    if manifests.next().is_some() {
        let text = format!("{} has several manifests: name one of them", directory.display());
        return Err(Failure::usage(text));
    }
    if let Some(missing) = base.iter().chain(&increments).find(|it| !it.is_file()) {
        let why = format!("its append-only manifest lists {missing:?}, which is missing");
        return Err(refusal(path, &why));
    }
    let has_no_commands = increments.iter().all(|it| it.metadata().is_ok_and(|it| it.len() == 0));
    base.filter(|_| has_no_commands).map(Some).ok_or_else(|| refusal(path, HAS_COMMANDS))
}

/// With `appendonly yes`, Redis ignores dump.rdb when it starts, and that file may be much older.
/// Copying resets a file's date, so this also compares `saved_unix_s`, the time inside the file.
pub fn doubt_about(rdb: &Path, saved_unix_s: Option<i64>) -> Option<String> {
    let rdb_date = rdb.metadata().and_then(|it| it.modified()).ok()?;
    let is_newer = |file: Metadata| {
        file.modified().is_ok_and(|date| date > rdb_date) || Some(file.mtime()) > saved_unix_s
    };
    let directory = rdb.with_file_name("appendonlydir");
    let mut files = files_in(&directory).chain([rdb.with_file_name("appendonly.aof")]);
    let newer = files.find(|it| it != rdb && it.metadata().is_ok_and(is_newer))?;
    Some(format!(
        "the append-only file {newer:?} is newer than the data in {}, which may lack the latest \
         writes: run `redis-cli SAVE` first, and copy only that file",
        rdb.display()
    ))
}

/// A directory that cannot be read has none.
fn files_in(directory: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}
