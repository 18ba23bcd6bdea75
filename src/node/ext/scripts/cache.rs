//! The scripts that clients have sent to this server, by SHA-1 digest. The cache only decides
//! whether a client must send a script's text again, so it is not replicated.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::protocol::{ScriptCache, ScriptKind};

/// Clients can send one script in any number of spellings, so the cache needs a bound.
const SCRIPTS_MAX: usize = 1000;

/// The script cache that all connections share.
#[derive(Debug, Default)]
pub struct Scripts {
    kinds: Mutex<BTreeMap<String, ScriptKind>>,
}

impl ScriptCache for Scripts {
    fn remember(&self, digest: String, kind: ScriptKind) {
        let mut kinds = self.kinds.lock();
        if kinds.len() >= SCRIPTS_MAX && !kinds.contains_key(&digest) {
            kinds.pop_first(); // its user gets NOSCRIPT and sends the text again
        }
        kinds.insert(digest, kind);
    }

    fn recall(&self, digest: &str) -> Option<ScriptKind> {
        self.kinds.lock().get(digest).copied()
    }
}
