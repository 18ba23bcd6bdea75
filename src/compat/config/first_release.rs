//! The file as release 0.1.0 has it.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::config::{
    Cluster, ClusterFile, ConfigError, Limits, Member, Server, Storage, Teaching, Timings,
};

/// A [`ClusterFile`] with a fixed set of sections. Newer sections appear only in `present`.
#[deprecated(note = "use `ClusterFile`")]
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "ClusterFile")]
pub struct Config {
    pub cluster: Cluster,
    pub raft: Timings,
    pub limits: Limits,
    pub storage: Storage,
    pub teaching: Teaching,
    pub servers: Vec<Server>,
    pub file: PathBuf,
    pub present: toml::Table,
}

impl From<ClusterFile> for Config {
    fn from(file: ClusterFile) -> Config {
        let raw = file.loaded.raw.clone();
        let ClusterFile { cluster, raft, limits, storage, teaching, servers, path, .. } = file;
        Config { cluster, raft, limits, storage, teaching, servers, file: path, present: raw }
    }
}

impl Config {
    pub fn load(file: &Path) -> Result<Config, ConfigError> {
        ClusterFile::load(file).map(Config::from)
    }

    pub fn parse(text: &str, file: &Path) -> Result<Config, ConfigError> {
        ClusterFile::parse(text, file).map(Config::from)
    }

    pub fn members(&self) -> Vec<Member> {
        super::file::members(&self.servers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::with;

    #[test]
    fn the_released_config_accepts_newer_sections() {
        let text = with("tuning.fast_paths = false");
        let Config {
            cluster,
            raft: _,
            limits: _,
            storage: _,
            teaching: _,
            servers,
            file: _,
            present,
        } = Config::parse(&text, Path::new("cluster.toml")).expect("valid");
        assert_eq!((cluster.id.as_str(), servers.len()), ("blue", 1));
        assert!(present.contains_key("tuning"));
        assert!(toml::from_str::<Config>(&text).is_ok());
    }
}
