//! Passwords. They are stored as a slow hash: PBKDF2-HMAC-SHA256 of the SHA-256 of a password.
//!
//! Starting from the SHA-256 lets ACL SETUSER accept Redis' `#hex` form, and lets a server forget
//! the password itself as soon as it has been parsed.
//!
//! | file | contents |
//! |---|---|
//! | `hasher.rs`, `hash_queue.rs` | the threads that compute slow hashes, and their work |
//! | `cache.rs` | the passwords that have been verified |
//! | `throttle.rs` | failed attempts per address |
//! | `file.rs`, `reset.rs` | the first password, and the replacement for a lost one |
//! | `default_password.rs` | the thread that replicates those two |

pub(crate) mod cache;
pub mod default_password;
pub mod file;
pub(crate) mod hash_queue;
pub mod hasher;
pub mod reset;
pub(crate) mod throttle;

use std::num::NonZeroU32;

use ring::{digest, pbkdf2};

use crate::config::limits::PASSWORD_HASH_ITERATIONS;
use crate::kv::users::{PasswordHash, User};

/// The SHA-256 of a password. It is as secret as the password, and so has no `Debug` form.
#[derive(Clone, Copy)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    pub fn of(password: &[u8]) -> Digest {
        let digest = digest::digest(&digest::SHA256, password);
        Digest(digest.as_ref().try_into().expect("a SHA-256 has 32 bytes"))
    }
}

/// What a slow hash depends on, apart from the password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Parameters {
    pub(super) iterations: u32,
    pub(super) salt: [u8; 16],
}

impl Parameters {
    pub fn random() -> Parameters {
        Parameters { iterations: PASSWORD_HASH_ITERATIONS, salt: random() }
    }

    /// The parameters with which a stored hash was computed.
    pub fn of(hash: &PasswordHash) -> Parameters {
        Parameters { iterations: hash.iterations, salt: hash.salt }
    }

    /// The parameters for a user's next password. Its passwords share a salt, so that one slow hash
    /// checks them all.
    pub fn for_user(user: Option<&User>) -> Parameters {
        let stored = user.map_or(&[][..], User::passwords);
        let current = stored.iter().find(|hash| hash.iterations >= PASSWORD_HASH_ITERATIONS);
        current.map_or_else(Parameters::random, Parameters::of)
    }

    /// The parameters of all these hashes, each once.
    pub fn distinct(hashes: &[PasswordHash]) -> Vec<Parameters> {
        let mut distinct = Vec::new();
        for parameters in hashes.iter().map(Parameters::of) {
            if !distinct.contains(&parameters) {
                distinct.push(parameters);
            }
        }
        distinct
    }

    /// Computes the slow hash. Never call it under a lock, or on a thread that serves clients.
    pub fn hash(self, password: &Digest) -> PasswordHash {
        let iterations = NonZeroU32::new(self.iterations).unwrap_or(NonZeroU32::MIN);
        let mut hash = [0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &self.salt, &password.0, &mut hash);
        PasswordHash::new(self.iterations, self.salt, hash)
    }
}

/// A hash that no known password has.
pub fn unmatchable() -> PasswordHash {
    PasswordHash::new(PASSWORD_HASH_ITERATIONS, random(), random())
}

/// Bytes from the system's secure generator.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system provides random bytes");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored hashes must stay valid. The value is that of Python's `hashlib.pbkdf2_hmac`.
    #[test]
    fn the_hash_is_pbkdf2_of_the_sha256() {
        let hash = Parameters { iterations: 1000, salt: [7; 16] }.hash(&Digest::of(b"secret"));
        let hex: String = hash.hash.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "b1ad99dfc21219a4241020fcc9cf1c423b07e39e45cda033daaf33bf95399d46");
    }

    #[test]
    fn each_user_gets_a_salt_of_its_own_and_keeps_it() {
        use crate::kv::users::Rule;
        let with = |hash| User::with_rules([Rule::AddPassword(hash)]).expect("a valid rule");
        assert!(Parameters::for_user(None) != Parameters::for_user(None));
        let stored = unmatchable();
        assert!(Parameters::for_user(Some(&with(stored))) == Parameters::of(&stored));
        let weak = with(PasswordHash::new(1, stored.salt, stored.hash));
        assert_eq!(Parameters::for_user(Some(&weak)).iterations, PASSWORD_HASH_ITERATIONS);
    }
}
