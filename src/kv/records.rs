//! Every key with its value and deadline as plain data, for `raft-server export`.

use super::StateMachine;
use crate::kv::rdb::Record;

impl StateMachine {
    /// Every key that has not expired at the state's own time, by database and then in key order.
    /// A deadline is what PEXPIRETIME returns.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> + '_ {
        self.databases().flat_map(|(database, store)| {
            store.in_key_order(b"").filter_map(move |(key, found)| {
                let found = found?;
                let unix_ms = |at| store.clock().expire_time_ms(at, found.version).cast_signed();
                Some(Record {
                    database: database.number().into(),
                    key: key.to_vec(),
                    expires_at_ms: found.deadline.map(unix_ms),
                    value: found.value.to_rdb(),
                })
            })
        })
    }
}
