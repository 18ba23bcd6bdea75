//! Remembers which password belongs to a stored hash, so that the slow hash is computed once.
//!
//! The cache holds an HMAC of each password, under a key that exists only in this process's memory.
//! It has at most one entry per stored hash.

use std::collections::HashMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use ring::hmac;
use subtle::ConstantTimeEq;

use super::{Digest, Parameters};
use crate::kv::users::{PasswordHash, Users};
use crate::locks::Mutex;
use crate::node::services::auth::passwords;

/// A keyed digest of a password and a context. Clients cannot compute it.
pub type Fingerprint = [u8; 32];

/// The passwords that have been verified or set at this server.
pub struct PasswordCache {
    key: hmac::Key,
    verified: Mutex<HashMap<PasswordHash, Fingerprint>>,
    /// The length of `verified` after the last [`retain`](Self::retain) that had an effect.
    retained: AtomicUsize,
}

/// What the cache knows about a password and a user's stored hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The password has this hash.
    Right(PasswordHash),
    /// Each hash belongs to another password.
    Wrong,
    /// Only the slow hash can tell.
    Unknown,
}

impl PasswordCache {
    pub fn new() -> PasswordCache {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &passwords::random::<32>());
        PasswordCache { key, verified: Mutex::default(), retained: AtomicUsize::new(0) }
    }

    /// Equal only for the same password and the same `context`.
    pub fn fingerprint(&self, password: &Digest, context: &[u8]) -> Fingerprint {
        let mut mac = hmac::Context::with_key(&self.key);
        mac.update(&password.0);
        mac.update(context);
        mac.sign().as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }

    /// Compares `password` with the known ones, in constant time.
    pub fn look_up(&self, password: &Digest, stored: &[PasswordHash]) -> Lookup {
        let mut result = Lookup::Wrong;
        for hash in stored {
            let known = self.verified.lock().get(hash).copied();
            let fingerprint = self.fingerprint(password, &hash.salt);
            match known {
                Some(known) if known[..].ct_eq(&fingerprint).into() => return Lookup::Right(*hash),
                Some(_) => {}
                None => result = Lookup::Unknown,
            }
        }
        result
    }

    /// Whether `password` has one of the `stored` hashes. Computes the slow hash if it must.
    pub fn verify(&self, password: &Digest, stored: &[PasswordHash]) -> bool {
        match self.look_up(password, stored) {
            Lookup::Right(_) => true,
            Lookup::Wrong => false,
            Lookup::Unknown => Parameters::distinct(stored)
                .into_iter()
                .any(|parameters| self.remember(password, &parameters.hash(password), stored)),
        }
    }

    /// Records that `password` has this `hash`, if that is one of the `stored`. Returns whether it
    /// is.
    pub fn remember(
        &self,
        password: &Digest,
        hash: &PasswordHash,
        stored: &[PasswordHash],
    ) -> bool {
        let is_stored = stored.iter().any(|stored| stored.hash[..].ct_eq(&hash.hash).into());
        if is_stored {
            let fingerprint = self.fingerprint(password, &hash.salt);
            self.verified.lock().insert(*hash, fingerprint);
        }
        is_stored
    }

    /// Forgets the passwords that no user has. That visits all users, so it is done only once the
    /// cache has doubled. Until then such a password admits nobody, because no hash leads to it.
    pub fn retain(&self, users: &Users) {
        let stored = users.iter().flat_map(|(_, user)| user.passwords());
        let mut verified = self.verified.lock();
        if verified.len() > 2 * self.retained.load(Relaxed) {
            *verified = stored.filter_map(|hash| Some((*hash, *verified.get(hash)?))).collect();
            self.retained.store(verified.len(), Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(password: &str, salt: u8) -> PasswordHash {
        let parameters = Parameters::of(&PasswordHash::new(2, [salt; 16], [0; 32]));
        parameters.hash(&Digest::of(password.as_bytes()))
    }

    #[test]
    fn a_password_is_known_to_be_wrong_only_once_all_the_right_ones_are_known() {
        let cache = PasswordCache::new();
        let stored = [hash("old", 1), hash("new", 2)];
        let [old, new, wrong] = ["old", "new", "wrong"].map(|it| Digest::of(it.as_bytes()));
        assert!(!cache.verify(&wrong, &stored));
        assert!(cache.verify(&old, &stored));
        assert_eq!(cache.look_up(&old, &stored), Lookup::Right(stored[0]));
        assert_eq!(cache.look_up(&wrong, &stored), Lookup::Unknown);
        assert!(cache.verify(&new, &stored));
        assert_eq!(cache.look_up(&wrong, &stored), Lookup::Wrong);
    }

    #[test]
    fn a_removed_password_is_refused_and_forgotten() {
        let cache = PasswordCache::new();
        let stored = [hash("old", 1), hash("new", 1)];
        assert!(cache.verify(&Digest::of(b"old"), &stored));
        assert!(!cache.verify(&Digest::of(b"old"), &stored[1..]));
        cache.retain(&Users::default());
        assert!(cache.verified.lock().is_empty());
    }
}
