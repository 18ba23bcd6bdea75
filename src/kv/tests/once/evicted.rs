//! ONCE: what an evicted client gets, from cluster version 6 on.

use super::*;
use crate::config::limits::{
    ONCE_BYTES_MAX, ONCE_CLIENTS_MAX, ONCE_IDLE_MS_MAX, ONCE_LARGE_CLIENT_BYTES,
};
use crate::kv::snapshot::{self, Restore};

fn count(server: &mut Server, client: &str, sequence: u64) -> Reply {
    server.write(Proposal::once(bytes(client), sequence, increment(client)))
}

fn evict_by_time(server: &mut Server) {
    server.tick(server.now_ms + ONCE_IDLE_MS_MAX);
}

fn evict_by_clients(server: &mut Server) {
    for number in 0..ONCE_CLIENTS_MAX {
        let outcome = server.write(Proposal::once(bytes(&number.to_string()), 1, delete("absent")));
        assert_eq!(outcome, Reply::Integer(0));
    }
}

fn evict_by_bytes(server: &mut Server) {
    let value_bytes = ONCE_LARGE_CLIENT_BYTES / 2; // larger clients have a limit of their own
    server.write(set("large", &"x".repeat(value_bytes)));
    for number in 0..ONCE_BYTES_MAX / value_bytes {
        let read = Command::GetAndExpire { key: bytes("large"), expiry: Expiry::Keep };
        server.write(Proposal::once(bytes(&number.to_string()), 1, read));
    }
}

fn restart_from_snapshot(server: &mut Server) {
    let mut restore = Restore::default();
    snapshot::write(&server.machine, &mut |item| restore.item(item)).expect("valid items");
    let restored = restore.finish().expect("a valid snapshot");
    assert!(restored.once == server.machine.once);
    server.machine = restored;
}

#[test]
fn an_evicted_client_repeats_nothing_and_can_continue() {
    for version in versions_since(ClusterVersion::V6) {
        for evict in [evict_by_time, evict_by_clients, evict_by_bytes] {
            let mut server = Server::raised_to(version);
            (1..=3).for_each(|sequence| drop(count(&mut server, "ana", sequence)));
            evict(&mut server);
            restart_from_snapshot(&mut server);
            for sequence in 1..=3 {
                assert_eq!(
                    count(&mut server, "ana", sequence),
                    Reply::from(Unknown::OnceForgotten { last: 3 })
                );
            }
            assert_eq!(
                count(&mut server, "ana", 5),
                Reply::from(InvalidRequest::OnceGap { expected: 4 })
            );
            assert_eq!(count(&mut server, "bob", 2), Reply::from(Unknown::OnceUnknownClient));
            assert_eq!(count(&mut server, "bob", 1), Reply::Integer(1));
            for _ in 0..2 {
                assert_eq!(count(&mut server, "ana", 4), Reply::Integer(4));
                assert_eq!(
                    count(&mut server, "ana", 1),
                    Reply::from(Unknown::OnceForgotten { last: 4 })
                );
            }
            evict_by_time(&mut server);
            assert_eq!(
                count(&mut server, "ana", 4),
                Reply::from(Unknown::OnceForgotten { last: 4 })
            );
        }
    }
}

#[test]
fn evicted_clients_are_part_of_the_state_hash() {
    for version in versions_since(ClusterVersion::V6) {
        let hashes = ["ana", "bob"].map(|client| {
            let mut server = Server::raised_to(version);
            server.write(Proposal::once(bytes(client), 1, delete("absent")));
            evict_by_time(&mut server);
            server.machine.state_hash()
        });
        assert_ne!(hashes[0], hashes[1]);
    }
}

/// Servers that support only version 1 keep nothing, and all servers must agree.
#[test]
fn at_version_1_an_evicted_client_looks_new() {
    let mut server = Server::at(ClusterVersion::V1);
    count(&mut server, "ana", 1);
    evict_by_time(&mut server);
    assert_eq!(count(&mut server, "ana", 1), Reply::Integer(2));
}
