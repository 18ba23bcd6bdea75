//! The invariants that join a server's core, its gateway and its extensions.
//!
//! They hold whenever an input has returned. The simulator checks them at every tick, and the tests
//! after every step. The core checks its main invariants itself (`raft/inspect/invariants.rs`).

use super::Server;

impl Server {
    /// Panics if this server's state violates an invariant. It visits every pending request.
    pub(crate) fn check_invariants(&self) {
        let leader = self.raft.leader();
        let term = self.raft.current_term();
        assert_eq!(
            self.gateway.leader(),
            leader.map(|leader| (leader, term)),
            "the gateway sends requests to the leader that the core knows"
        );
        assert!(
            self.executed_index() <= self.raft.last_applied(),
            "the applier executes only entries that the core has given it"
        );
        assert!(
            self.cluster.version() <= self.required_version(),
            "peers must support the cluster version that is in force"
        );
        self.check_core_fields();
        self.gateway.check_invariants();
        self.large_writes.check_invariants(&self.raft);
    }

    /// The core does not check these itself, because that would visit every message in flight.
    fn check_core_fields(&self) {
        let raft = &self.raft;
        raft.durable().check_fields(raft.current_term(), raft.log().last_index());
        for progress in raft.match_indexes().filter_map(|(server, _)| raft.progress(server)) {
            progress.check_fields();
        }
    }
}
