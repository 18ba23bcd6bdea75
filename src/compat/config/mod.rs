//! The released types of the configuration. Programs construct and destructure them by naming their
//! fields, so they get no new ones. Each converts to and from the type that the server uses.
#![allow(deprecated)]

/// Implements the conversions of a released struct that wraps a `loaded` one. It has a copy of each
/// listed field, and the parts of the sections (`sections.rs`). The fields after `..` start empty.
macro_rules! mirror {
    ($name:ident of $loaded:ident { $($field:ident,)* $(.. $($other:ident),*)? }) => {
        impl $name {
            pub(crate) fn of(loaded: $loaded) -> $name {
                $name {
                    $($field: Clone::clone(&loaded.$field),)*
                    $($($other: Default::default(),)*)?
                    raft: Timings::of(&loaded.raft),
                    extra_raft: ExtraRaft::of(&loaded.raft),
                    limits: Limits::of(&loaded.limits),
                    extra_limits: ExtraLimits::of(&loaded.limits),
                    storage: Storage::of(&loaded.storage),
                    teaching: Teaching::of(&loaded.teaching),
                    loaded,
                }
            }

            /// With the changes that the program has made to the fields.
            pub(crate) fn current(&self) -> $loaded {
                let mut config = self.loaded.clone();
                $(config.$field.clone_from(&self.$field);)*
                self.raft.write_to(&mut config.raft);
                self.extra_raft.write_to(&mut config.raft);
                self.limits.write_to(&mut config.limits);
                self.extra_limits.write_to(&mut config.limits);
                self.storage.write_to(&mut config.storage);
                self.teaching.write_to(&mut config.teaching);
                config
            }
        }
    };
}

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
        let joined = file.with_changes();
        assert_eq!((joined.limits.connections, joined.limits.client_memory_bytes), (7, 1 << 30));
        assert_eq!(joined.http_of(1), Some("h:1"));
    }
}
