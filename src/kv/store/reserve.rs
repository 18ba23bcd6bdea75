//! The reserve beyond the store's limit, for the writes that drain a full store.
//!
//! A worker needs a little memory before it can free more: a list for its jobs in progress, a
//! consumer, a pending entry. Refusing that would keep the store full forever, and allowing it
//! without a limit would let the store grow without bound. So from cluster version 7 on, such a
//! write carries the [`StoreLimit`] of the server that has accepted it. It is executed, and is
//! undone if it has found the store full and has added more than its share of the reserve.
//!
//! The reserve counts what these writes have added, and not how far the store is beyond its limit,
//! because the last ordinary write may have overshot the limit by any amount. Whatever shrinks the
//! store pays the reserve back.
//!
//! A share is a fraction of what is left. Large claims therefore fail first, and a client that
//! invents long names leaves enough for the workers. The fractions are part of the log format.
//!
//! A database that has a limit of its own has a reserve of its own, under the same rules. A write
//! then has a claim on the store, and one on each such database that it uses.

use std::iter;

use serde::{Deserialize, Serialize};

use super::Databases;
use super::scripts::OVERHEAD_BYTES;
use crate::kv::cluster::since;
use crate::kv::collections::PENDING_MEMORY_BYTES;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::request::{ScriptCall, ScriptSource, StoreLimit};

/// One write may add this fraction of what is left, apart from pending entries.
const SHARE_DIVISOR: u64 = 16;

/// One write may use this fraction of what is left for pending entries.
const PENDING_SHARE_DIVISOR: u64 = 2;

/// This fraction of the reserve is only for consumers that have no pending entry.
const IDLE_CONSUMERS_DIVISOR: u64 = 4;

const PENDING_BYTES: u64 = PENDING_MEMORY_BYTES as u64;

/// How much of the reserve is in use. It is replicated, and all zero while none is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::kv) struct Reserve {
    pub(in crate::kv) used_bytes: u64,
    /// The nominal size of the store or the database when `used_bytes` was last updated.
    pub(super) store_bytes: u64,
}

/// What a limit applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kv) enum Scope {
    Store,
    Database(Database),
}

/// What a write has found under one limit, and may therefore add.
#[derive(Clone, Copy, Debug)]
struct Claim {
    scope: Scope,
    limit: StoreLimit,
    start: Reserve,
}

/// All claims of a write.
#[derive(Clone, Debug)]
pub(in crate::kv) struct Claims {
    on_store: Claim,
    on_databases: Vec<Claim>,
}

/// How many entries of streams a write has made pending, and how many it may.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) struct Deliveries {
    count: u64,
    count_max: u64,
    /// In place of `count_max`, for a consumer that has no pending entry.
    idle_count_max: u64,
}

impl Reserve {
    /// The reserve once the store has this size. Only shrinking counts.
    fn at(self, store_bytes: u64) -> Reserve {
        let freed_bytes = self.store_bytes.saturating_sub(store_bytes);
        Reserve { used_bytes: self.used_bytes.saturating_sub(freed_bytes), store_bytes }
    }
}

impl Claim {
    fn is_full(&self) -> bool {
        self.start.store_bytes >= self.limit.bytes_max
    }

    /// What is left of the reserve, without the part for idle consumers.
    fn left_bytes(&self) -> u64 {
        let reserve_bytes = self.limit.reserve_bytes;
        (reserve_bytes - reserve_bytes / IDLE_CONSUMERS_DIVISOR)
            .saturating_sub(self.start.used_bytes)
    }

    fn deliveries(&self) -> Deliveries {
        let free_bytes = self.limit.bytes_max.saturating_sub(self.start.store_bytes);
        let count = |left_bytes| {
            free_bytes.saturating_add(left_bytes / PENDING_SHARE_DIVISOR) / PENDING_BYTES
        };
        let all_left_bytes = self.limit.reserve_bytes.saturating_sub(self.start.used_bytes);
        let count_max = count(self.left_bytes());
        let idle_count_max = count(all_left_bytes);
        Deliveries { count: 0, count_max, idle_count_max }
    }
}

impl Claims {
    fn iter(&self) -> impl Iterator<Item = &Claim> {
        iter::once(&self.on_store).chain(&self.on_databases)
    }

    /// Whether the write may have to be undone.
    pub(in crate::kv) fn is_any_full(&self) -> bool {
        self.iter().any(Claim::is_full)
    }

    pub(in crate::kv) fn deliveries(&self) -> Deliveries {
        self.iter().map(Claim::deliveries).fold(Deliveries::UNLIMITED, Deliveries::within)
    }
}

impl Deliveries {
    pub(in crate::kv) const UNLIMITED: Deliveries =
        Deliveries { count: 0, count_max: u64::MAX, idle_count_max: u64::MAX };

    /// The same count, under the limits of both.
    pub(in crate::kv) fn within(self, other: Deliveries) -> Deliveries {
        Deliveries {
            count: self.count,
            count_max: self.count_max.min(other.count_max),
            idle_count_max: self.idle_count_max.min(other.idle_count_max),
        }
    }

    /// Counts one more, if that fits.
    pub(in crate::kv) fn take(&mut self, is_consumer_idle: bool) -> bool {
        let fits = self.count < if is_consumer_idle { self.idle_count_max } else { self.count_max };
        self.count += u64::from(fits);
        fits
    }
}

impl Databases {
    /// Call it before a write that may use the reserve.
    pub(in crate::kv) fn open_claims(&self, limit: StoreLimit) -> Claims {
        Claims { on_store: self.open_claim(Scope::Store, limit), on_databases: Vec::new() }
    }

    /// Call it before the write changes these `databases`, unless there are no `limits`.
    pub(in crate::kv) fn extend_claims(
        &self,
        claims: &mut Claims,
        limits: &[(Database, StoreLimit)],
        databases: DatabaseSet,
    ) {
        for (database, limit) in limits.iter().filter(|(it, _)| databases.contains(*it)) {
            let scope = Scope::Database(*database);
            if claims.on_databases.iter().all(|claim| claim.scope != scope) {
                claims.on_databases.push(self.open_claim(scope, *limit));
            }
        }
    }

    fn open_claim(&self, scope: Scope, limit: StoreLimit) -> Claim {
        let mut start = self.reserve_of(scope).at(self.size_of(scope));
        start.used_bytes = start.used_bytes.min(start.store_bytes.saturating_sub(limit.bytes_max));
        Claim { scope, limit, start }
    }

    /// Call it after the write, to account for it. The error says where it has added too much, so
    /// that it must be undone.
    pub(in crate::kv) fn close_claims(
        &mut self,
        claims: &Claims,
        deliveries: Deliveries,
    ) -> Result<(), Scope> {
        let mut reserves = Vec::new();
        for claim in claims.iter().filter(|claim| claim.is_full()) {
            reserves.push((claim.scope, self.reserve_after(claim, deliveries).ok_or(claim.scope)?));
        }
        for (scope, reserve) in reserves {
            self.set_reserve(scope, reserve);
        }
        Ok(())
    }

    /// `None` if the write has added more than its share.
    fn reserve_after(&self, claim: &Claim, deliveries: Deliveries) -> Option<Reserve> {
        let store_bytes = self.size_of(claim.scope);
        let added_bytes = store_bytes.saturating_sub(claim.start.store_bytes);
        let share_bytes = claim.left_bytes() / SHARE_DIVISOR + deliveries.count * PENDING_BYTES;
        let used_bytes = claim.start.at(store_bytes).used_bytes + added_bytes;
        if added_bytes > share_bytes || added_bytes > 0 && used_bytes > claim.limit.reserve_bytes {
            return None;
        }
        Some(Reserve { used_bytes, store_bytes })
    }

    /// For a write that may not use the reserve: what it has found full and has left larger.
    pub(in crate::kv) fn overfilled(&self, claims: &Claims) -> Option<Scope> {
        let has_grown = |claim: &&Claim| self.size_of(claim.scope) > claim.start.store_bytes;
        claims.iter().filter(|claim| claim.is_full()).find(has_grown).map(|claim| claim.scope)
    }

    /// Whether the text of an EVAL may be stored, and if so accounts for it. The script can run
    /// without that, so texts get only the first half of the reserve.
    pub(in crate::kv) fn may_keep_text(&mut self, call: &ScriptCall) -> bool {
        let ScriptSource::Text(text) = &call.source else { return true };
        let limit = call.limits.store_limit();
        let bytes = (OVERHEAD_BYTES + text.len()) as u64;
        let claim = self.open_claim(Scope::Store, limit);
        if !claim.is_full() || self.scripts.contains(&call.digest) {
            return true;
        }
        let Reserve { used_bytes, store_bytes } = claim.start;
        let fits = bytes <= claim.left_bytes() / SHARE_DIVISOR
            && used_bytes + bytes <= limit.reserve_bytes / 2;
        if fits {
            self.reserve =
                Reserve { used_bytes: used_bytes + bytes, store_bytes: store_bytes + bytes };
        }
        fits
    }

    /// Pays back what has been freed since the last entry started.
    pub(super) fn repay_reserves(&mut self) {
        let databases = DatabaseSet::from_iter(self.database_reserves.keys().copied());
        for scope in iter::once(Scope::Store).chain(databases.iter().map(Scope::Database)) {
            self.set_reserve(scope, self.reserve_of(scope).at(self.size_of(scope)));
        }
    }

    /// The nominal size.
    fn size_of(&self, scope: Scope) -> u64 {
        match scope {
            Scope::Store => self.nominal_bytes(since::FULL_NOMINAL_SIZE),
            Scope::Database(database) => self.nominal_bytes_in(database),
        }
    }

    fn reserve_of(&self, scope: Scope) -> Reserve {
        match scope {
            Scope::Store => self.reserve,
            Scope::Database(it) => self.database_reserves.get(&it).copied().unwrap_or_default(),
        }
    }

    fn set_reserve(&mut self, scope: Scope, reserve: Reserve) {
        match (scope, reserve.used_bytes) {
            (Scope::Store, 0) => self.reserve = Reserve::default(),
            (Scope::Store, _) => self.reserve = reserve,
            (Scope::Database(database), 0) => _ = self.database_reserves.remove(&database),
            (Scope::Database(database), _) => _ = self.database_reserves.insert(database, reserve),
        }
    }
}
