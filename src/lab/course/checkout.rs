//! Reads a checkout of the project into memory, and writes a copy. Neither needs Git.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::CourseError;
use super::grader::DESCRIPTION;
use crate::config::real_path;

/// The folders of a checkout in which no copy is written.
const RESERVED: [&str; 3] = [".git", "src", "tests"];

/// Directories that tools create among the sources.
const GENERATED: [&str; 2] = ["target", "data"];

/// The ends of the names of editors' backups, which would hold the solution.
const BACKUPS: [&str; 5] = ["~", "#", ".bak", ".orig", ".rej"];

/// The files of a project, by their paths from its root.
pub(super) type Files = BTreeMap<PathBuf, File>;

pub(super) struct File {
    pub bytes: Vec<u8>,
    pub is_executable: bool,
}

pub(super) fn text(files: &Files, path: impl AsRef<Path>) -> Result<String, String> {
    let file = files.get(path.as_ref());
    let path = path.as_ref().display();
    let file = file.ok_or_else(|| format!("{path} is missing"))?;
    String::from_utf8(file.bytes.clone()).map_err(|_| format!("{path} is not UTF-8"))
}

pub(super) fn put(files: &mut Files, path: impl Into<PathBuf>, text: String) {
    files.insert(path.into(), File { bytes: text.into_bytes(), is_executable: false });
}

/// The root of the checkout that contains `start`.
pub(super) fn find(start: &Path) -> Result<PathBuf, CourseError> {
    let is_root = |it: &&Path| it.join("Cargo.toml").is_file() && it.join("src/raft").is_dir();
    let Some(root) = start.ancestors().find(is_root) else {
        return Err(CourseError::Usage(format!(
            "{start:?} is not in a checkout of raft-server. This command copies the source, so \
             run it in a checkout"
        )));
    };
    if root.join(DESCRIPTION).exists() {
        return Err(CourseError::Usage(format!(
            "{root:?} is an exercise itself. Run this command in a checkout of raft-server"
        )));
    }
    Ok(real_path(root))
}

/// Returns the real path of `directory`, if a copy may be written there.
pub(super) fn check_destination(root: &Path, directory: &Path) -> Result<PathBuf, CourseError> {
    let directory = real_path(directory);
    let refuse = |why: &str| Err(CourseError::Usage(format!("{directory:?} {why}")));
    if RESERVED.iter().any(|name| directory.starts_with(root.join(name))) {
        return refuse("is inside the project's source. Choose a directory outside it");
    }
    match fs::read_dir(&directory).map(|mut entries| entries.next()) {
        Ok(None) => Ok(directory),
        Ok(Some(_)) => refuse("is not empty. Choose a new or empty directory"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(directory),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => refuse("is not a directory"),
        Err(error) => Err(CourseError::io("read", &directory, &error)),
    }
}

/// Reads these files and folders of the checkout.
pub(super) fn read(root: &Path, paths: &[&str]) -> Result<Files, CourseError> {
    let mut files = Files::new();
    let mut pending = Vec::from_iter(paths.iter().map(PathBuf::from));
    while let Some(path) = pending.pop() {
        let full_path = root.join(&path);
        let failed = |error| CourseError::io("read", &full_path, &error);
        if full_path.is_file() {
            let mode = full_path.metadata().map_err(failed)?.permissions().mode();
            let bytes = fs::read(&full_path).map_err(failed)?;
            files.insert(path, File { bytes, is_executable: mode & 0o100 != 0 });
        } else if full_path.is_dir() && !full_path.is_symlink() {
            for entry in fs::read_dir(&full_path).map_err(failed)? {
                let name = entry.map_err(failed)?.file_name();
                if is_source(&name.to_string_lossy()) {
                    pending.push(path.join(name));
                }
            }
        }
    }
    Ok(files)
}

fn is_source(name: &str) -> bool {
    let is_backup = BACKUPS.iter().any(|end| name.ends_with(end));
    !name.starts_with('.') && !GENERATED.contains(&name) && !is_backup
}

/// Writes the files, and replaces none. All get one time, so that none stands out as edited.
pub(super) fn write(files: &Files, directory: &Path) -> Result<(), CourseError> {
    let mut time = None;
    for (path, file) in files {
        let path = directory.join(path);
        let mut write_file = || {
            fs::create_dir_all(path.parent().unwrap_or(directory))?;
            let mode = if file.is_executable { 0o777 } else { 0o666 };
            let mut output =
                fs::File::options().write(true).create_new(true).mode(mode).open(&path)?;
            output.write_all(&file.bytes)?;
            output.set_modified(*time.get_or_insert(output.metadata()?.modified()?))
        };
        write_file().map_err(|error| CourseError::io("write", &path, &error))?;
    }
    Ok(())
}
