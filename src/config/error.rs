//! Configuration errors.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

use super::ENVIRONMENT_PREFIX;

/// Why a configuration cannot be used. Each message is one line.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}; specify the cluster file with --config", file.display())]
    Read {
        /// The file.
        file: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file is not valid TOML, or has an unknown key or a value of the wrong type.
    #[error("{}:{line}: {problem}", file.display())]
    Syntax {
        /// The file.
        file: PathBuf,
        /// The line, counted from 1.
        line: usize,
        /// What is wrong, and what was probably meant.
        problem: String,
    },
    /// The values contradict each other, or no cluster could work with them.
    #[error("{}: {problem}", file.display())]
    Invalid {
        /// The file.
        file: PathBuf,
        /// What is wrong and what to do.
        problem: String,
    },
    /// A flag or an environment variable is wrong.
    #[error("{0}")]
    Override(String),
    /// Neither a flag nor the environment gives the server id.
    #[error("no server id; give --id (or {ENVIRONMENT_PREFIX}ID); {} has {known}",
        file.display())]
    NoId {
        /// The file.
        file: PathBuf,
        /// The server ids in the file.
        known: String,
    },
}
