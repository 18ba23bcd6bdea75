//! `raft-server import` and `export`: move keys into a cluster, and out of one.
//!
//! Both copy from a *source* to a *target* server with the same code. The source is a running
//! Redis, a file or a snapshot of the cluster, and the target is the cluster or a Redis. An export
//! can also write a file.
//!
//! **Exit code 0 means equal.** Within the scope that the options select, the last comparison has
//! read every key on both sides and found no difference. Whatever differs, cannot be copied or
//! cannot be checked is a remark in the report, and any remark makes the exit code 12.
//!
//! | file | content |
//! |---|---|
//! | `import`, `export` | the two commands |
//! | `passes`, `extra` | compare both sides and correct the target, until nothing differs |
//! | `follow`, `ledger` | passes over only the keys that change, and their results so far |
//! | `libraries` | copies function libraries |
//! | `claim` | which keys of the target a run may change without being asked to |
//! | `scope` | which keys take part |
//! | `contents`, `fields` | what a key holds, and when two keys are equal |
//! | `source` | what the passes need from a source |
//! | `server` | a running Redis or the cluster |
//! | `file` | RDB files, JSON lines and backups |
//! | `past` | the keys at a point in the log, from the backup directory |
//! | `spooled`, `key_set` | a table, a list and a set on disk, which spare memory |
//! | `report` | progress and the result |

mod claim;
mod contents;
pub mod export;
mod extra;
mod fields;
mod file;
mod follow;
pub mod import;
mod key_set;
mod ledger;
mod libraries;
mod passes;
mod past;
mod report;
mod scope;
mod server;
mod source;
mod spooled;
