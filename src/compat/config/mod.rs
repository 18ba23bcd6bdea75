//! The released types of the configuration. Programs construct and destructure them by naming their
//! fields, so they get no new ones. Each converts to and from the type that the server uses.
#![allow(deprecated)]

mod effective;
mod file;
mod first_release;
mod sections;

pub use effective::{Effective, ExtraOverrides, Overrides, effective, effective_with};
pub use file::ClusterFile;
pub use first_release::Config;
pub use sections::{
    ExtraLimits, ExtraRaft, ExtraServer, Limits, Server, Storage, Teaching, Timings,
};

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::Reads;
    use crate::config::tests::with;

    #[test]
    fn a_section_is_divided_between_two_structs_and_joined_again() {
        let text =
            with("raft.reads = 'lease'\nlimits.client_memory_bytes = '1GiB'") + "http = 'h:1'";
        let mut file = ClusterFile::parse(&text, Path::new("cluster.toml")).expect("valid");
        assert_eq!((file.extra_raft.reads, file.http_of(1)), (Reads::Lease, Some("h:1")));
        file.limits.connections = 7;
        let joined = file.current();
        assert_eq!((joined.limits.connections, joined.limits.client_memory_bytes), (7, 1 << 30));
        assert_eq!(joined.http_of(1), Some("h:1"));
    }
}
