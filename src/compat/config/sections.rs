//! The released parts of each section.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::config::{
    LimitsSection, RaftSection, Reads, ServerSection, StorageSection, TeachingSection,
};

/// Declares a struct with some of the fields of a section.
macro_rules! part {
    ($(#[$attribute:meta])* $name:ident of $section:ident { $($field:ident: $type:ty,)* }) => {
        #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
        #[serde(deny_unknown_fields)]
        $(#[$attribute])*
        pub struct $name {
            $(pub $field: $type,)*
        }

        impl $name {
            pub(super) fn of(section: &$section) -> $name {
                $name { $($field: Clone::clone(&section.$field),)* }
            }

            pub(super) fn write_to(&self, section: &mut $section) {
                $(section.$field.clone_from(&self.$field);)*
            }
        }
    };
    (default $(#[$attribute:meta])* $name:ident of $section:ident $fields:tt) => {
        part!(#[serde(default)] $(#[$attribute])* $name of $section $fields);

        impl Default for $name {
            fn default() -> $name {
                $name::of(&$section::default())
            }
        }
    };
}

part! {
    default #[derive(Serialize)] Timings of RaftSection {
        heartbeat_ms: u64,
        election_ms: [u64; 2],
    }
}

part! {
    default #[derive(Serialize)] #[non_exhaustive] ExtraRaft of RaftSection {
        reads: Reads,
    }
}

part! {
    default #[derive(Serialize)] Limits of LimitsSection {
        connections: usize,
        request_deadline_ms: u64,
        request_arrival_ms: u64,
        pipeline_commands: usize,
        pipeline_bytes: usize,
        line_bytes: usize,
        key_bytes: usize,
        value_bytes: usize,
        arguments: usize,
        request_bytes: usize,
        transaction_commands: usize,
        transaction_bytes: usize,
        reply_bytes: usize,
        unread_reply_bytes: usize,
        gateway_bytes: usize,
        uncommitted_bytes: usize,
        feed_history_bytes: usize,
        store_bytes: u64,
    }
}

part! {
    default #[derive(Serialize)] #[non_exhaustive] ExtraLimits of LimitsSection {
        client_memory_bytes: usize,
        entry_time_ms: u32,
        entry_memory_bytes: u64,
    }
}

part! {
    default #[derive(Serialize)] Storage of StorageSection {
        segment_bytes: u64,
        snapshot_bytes: u64,
        snapshot_entries: u64,
        snapshot_age_s: u64,
        log_tail_bytes: u64,
        quota_bytes: u64,
    }
}

part! {
    default #[derive(Serialize)] Teaching of TeachingSection {
        faults: bool,
    }
}

part! {
    Server of ServerSection {
        id: u32,
        client: String,
        peer: String,
        client_listen: Option<String>,
        peer_listen: Option<String>,
        data: Option<PathBuf>,
    }
}

part! {
    default #[non_exhaustive] ExtraServer of ServerSection {
        http: Option<String>,
        http_listen: Option<String>,
    }
}

impl Storage {
    pub fn log_bytes_max(&self) -> u64 {
        let mut section = StorageSection::default();
        self.write_to(&mut section);
        section.log_bytes_max()
    }
}
