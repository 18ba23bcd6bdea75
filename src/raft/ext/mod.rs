//! What a production server adds to the paper, one extension per file.
//!
//! The files in the parent folder follow the paper and reach these through a few named calls. The
//! extensions improve availability, bound resources or save work. None of them relaxes the rules
//! for voting or committing, and Raft tolerates any delay of a message or an election, so the
//! safety argument of §5.4.3 holds unchanged.
//!
//! | file | what it adds |
//! |---|---|
//! | **Elections** | |
//! | `pre_vote` | a trial election before the term is incremented (diss. §9.6) |
//! | `sticky_leader` | candidates are ignored while the leader is live (§6) |
//! | `check_quorum` | a leader without a majority steps down (diss. §6.2) |
//! | `transfer` | leadership transfer (diss. §3.10) |
//! | `fast_failover` | an election as soon as the leader's connection closes |
//! | `fast_retry` | a short timeout when waiting is pointless |
//! | **Faults and overload** | |
//! | `connections` | resending after a reconnect; slow links |
//! | `stalled_disk` | a leader whose disk hangs steps down |
//! | `disk_full` | a full disk blocks entries, but not elections or reads |
//! | `lost_log` | repairing a follower that lost acknowledged entries |
//! | `backpressure` | bounds on entries that are not yet synced or applied |
//! | **Fewer messages** | |
//! | `thrifty` | new entries go to a bare majority first |
//! | `read_fanout` | reads contact a bare majority |
//! | `commit_notice` | the commit index is sent lazily |
//! | `idle_heartbeat` | an idle leader sends fewer heartbeats |
//! | **For the caller** | |
//! | `read_replicas` | learners that are not promoted |
//! | `log_time` | timestamps in entries |
//! | `postponed_candidacy` | no campaign while another server may hold a lease |
//! | `next_tick` | how many ticks can pass without effect |

mod backpressure;
mod check_quorum;
mod commit_notice;
mod connections;
pub(super) mod disk_full;
mod fast_failover;
pub(super) mod fast_retry;
mod idle_heartbeat;
mod log_time;
mod lost_log;
mod next_tick;
mod postponed_candidacy;
pub(super) mod pre_vote;
pub(super) mod read_fanout;
mod read_replicas;
pub(super) mod stalled_disk;
mod sticky_leader;
pub(super) mod thrifty;
pub(super) mod transfer;

use super::Raft;

impl Raft {
    /// Runs on every tick, in every role.
    pub(super) fn tick_extensions(&mut self) {
        self.commit_rate.tick();
        self.measure_disk_stall();
    }

    /// Runs on every tick of a leader. The server may be a follower afterwards.
    pub(super) fn tick_leader_extensions(&mut self, is_heartbeat: bool) {
        self.tick_read_fanout(is_heartbeat);
        self.tick_commit_notice();
        self.tick_thrifty();
        self.tick_transfer(is_heartbeat);
        // Mutant: `no-check-quorum`
        self.check_quorum();
        // Mutant: `hung-disk-leads`
        self.check_disk_stall();
    }
}
