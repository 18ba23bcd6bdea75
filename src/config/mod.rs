//! Configuration: `cluster.toml`, environment variables and flags.
//!
//! One file, the `ClusterConfig`, describes the whole cluster and is identical on every host;
//! `--id` selects the server that a process runs as. The process uses a `ServerConfig`,
//! in which flags override the environment, the environment overrides the file, and
//! the file overrides the defaults.
//!
//! Parsing is strict, because a silently ignored setting is noticed only when it is needed. An
//! unknown key is an error that names the file, the line and the likely intended key, and a value
//! that cannot work is rejected before anything starts. What has only one meaning is read as meant:
//! `text` handles encodings, `values` and `units` sizes and durations, and `paths` a leading `~`.
//!
//! Settings may differ between servers and between restarts. A limit that affects the result of
//! applying a log entry must therefore be a constant in `limits`, or travel in the log:
//! two values of it in one cluster would make the replicas diverge.

mod backup;
mod dashboard;
mod dependent;
mod effective;
mod error;
mod file;
pub(crate) mod limits;
pub(crate) mod memory;
pub(crate) mod naming;
mod operations;
mod overrides;
mod password;
mod paths;
mod places;
pub(crate) mod redis_settings;
mod sections;
mod security;
mod shell;
pub(crate) mod small_file;
mod suggest;
pub(crate) mod text;
pub(crate) mod times;
mod units;
mod user_environment;
mod validate;
mod values;

pub use backup::Backup;
pub use dashboard::Dashboard;
pub use effective::{Origin, ServerConfig};
pub use error::ConfigError;
pub use file::{ClusterConfig, Member, PLACEHOLDER_CLUSTER};
pub use operations::{Log, LogFormat, RedeliverPops, Redis};
pub use overrides::{ConfigOverrides, ENVIRONMENT_PREFIX};
pub use password::{Password, read_password};
pub(crate) use paths::real_path;
pub use paths::{expand_home, is_standard_stream};
pub use places::Addresses;
pub use sections::{
    LimitsSection, RaftSection, Reads, ServerSection, StorageSection, TeachingSection, Tuning,
};
pub use security::{Auth, Tls, TlsMode};
pub use shell::shell_word;
pub use units::{parse_bytes, parse_duration, parse_server_id};
pub use user_environment::ADDED_VARIABLES;
pub(crate) use user_environment::user_command;
pub use validate::{check_address, check_advertised};

#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod tests_as_saved;
#[cfg(test)]
mod tests_security;
