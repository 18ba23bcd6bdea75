//! Tests of the precedence of addresses, and of adopting them.

use std::collections::BTreeMap;
use std::fs;

use tempfile::TempDir;

use super::*;
use crate::config::{self, ConfigOverrides};
use crate::raft::types::ServerId;
use crate::storage::directory::{self, ADDRESSES, ExpectedIdentity};

fn at(host: &str) -> Addresses {
    Addresses::new(format!("{host}:7001"), format!("{host}:7101"), None)
}

fn listing(server: u32, host: &str, is_pinned: bool) -> Listing {
    Listing { server, addresses: at(host), is_pinned, is_removed: false }
}

/// The file has only place 2.
fn book() -> AddressBook {
    AddressBook::new(BTreeMap::from([(2, at("file"))]), Cache::default())
}

#[test]
fn a_pin_precedes_the_file_which_precedes_other_records() {
    let mut book = book();
    book.learn(listing(2, "leader", false), 1);
    book.learn(listing(3, "leader", false), 1);
    assert_eq!(book.servers(), [(2, at("file")), (3, at("leader"))]);
    book.learn(listing(2, "pinned", true), 2);
    assert_eq!(book.addresses(2), Some(at("pinned")));
}

#[test]
fn an_edit_overrides_a_pin_until_the_next_one() {
    let mut book = book();
    book.learn(listing(2, "pinned", true), 1);
    let with_http = |host| Addresses::new(at(host).client, at(host).peer, Some("h:1".to_owned()));
    book.read_blocks(BTreeMap::from([(2, with_http("file"))]));
    assert_eq!(book.addresses(2), Some(with_http("pinned")), "only what was edited");

    let mut book = AddressBook::new(BTreeMap::from([(2, at("edited"))]), book.cache().clone());
    book.learn(listing(2, "pinned", true), 2);
    assert_eq!((book.addresses(2), book.pinned_at(2)), (Some(at("edited")), None));
    book.learn(listing(2, "again", true), 3);
    assert_eq!((book.addresses(2), book.pinned_at(2)), (Some(at("again")), Some(3)));
}

#[test]
fn replaying_the_log_brings_back_no_old_address_and_no_old_server() {
    let mut book = book();
    book.learn(listing(1002, "new", true), 5);
    book.learn(listing(1002, "old", true), 4);
    book.learn(listing(2, "old", true), 3);
    book.hear(2, at("old"), Some(9));
    assert_eq!(book.servers(), [(1002, at("new"))]);
    assert_eq!((book.addresses(2), book.revision()), (None, 5));
}

#[test]
fn a_server_corrects_what_is_known_about_it_only_with_newer_knowledge() {
    let mut book = book();
    book.learn(listing(2, "pinned", true), 5);
    book.learn(listing(3, "leader", false), 5);
    book.hear(2, at("own"), None);
    book.hear(2, at("own"), Some(4));
    book.hear(3, at("own"), None);
    assert_eq!(book.servers(), [(2, at("pinned")), (3, at("own"))]);
    book.hear(2, at("moved"), Some(6));
    assert_eq!(book.addresses(2), Some(at("moved")));
}

const FILE: &str = r#"
    [cluster]
    id = "blue"
    [[server]]
    id = 2
    client = "file:1"
    client_listen = "0.0.0.0:1"
    peer = "file:2"
    [[server]]
    id = 3
    client = "file:3"
    client_listen = "0.0.0.0:33"
    peer = "file:4"
"#;

/// Joins `blue~x` as `server`, which is pinned to the host `pinned`, and configures its place.
fn joined(server: u32) -> (TempDir, ServerConfig) {
    let root = tempfile::tempdir().expect("a temporary directory");
    let file = root.path().join("cluster.toml");
    let data = root.path().join("data");
    fs::write(&file, FILE).expect("a writable directory");
    let flags = ConfigOverrides {
        config: Some(file),
        id: Some(server),
        data: Some(data),
        ..Default::default()
    };
    let load = |unlisted: &dyn Fn(u32, &Path) -> Option<Addresses>| {
        ServerConfig::load(&flags, &ConfigOverrides::default(), false, unlisted).expect("valid")
    };
    let first = load(&|_, _| Some(at("placeholder"))).with_identity("blue~x", server);
    let cluster_id = first.cluster.clone();
    let server_id = ServerId(server);
    let identity = ExpectedIdentity { cluster_id, server_id, membership: Vec::new() };
    directory::init(&first.data, &identity).expect("a writable directory");
    write_cache(&first, [listing(server, "pinned", true)]).expect("a writable directory");
    let config = load(&cached_addresses);
    (root, config)
}

#[test]
fn a_server_takes_its_ids_and_its_pinned_addresses_from_its_directory() {
    for (server, client_listen) in [(1002, "0.0.0.0:7001"), (3, "0.0.0.0:33"), (4, "pinned:7001")] {
        let (_root, config) = joined(server);
        assert_eq!((config.id, config.cluster.as_str()), (place(server), "blue"));
        let adopted = adopt(&config);
        assert_eq!((adopted.id, adopted.cluster.as_str()), (server, "blue~x"));
        assert_eq!(*adopted.member(), at("pinned").member(server));
        assert_eq!([&adopted.client_listen, &adopted.peer_listen], [client_listen, "pinned:7101"]);
        assert_eq!(adopted.blocks().into_keys().collect::<Vec<_>>(), [2, 3]);
        assert_eq!(adopt(&adopted), adopted);
        let printed = adopted.to_lines().join("\n");
        config::ClusterConfig::parse(&printed, &config.file).expect("a valid file");
    }
}

#[test]
fn the_directory_of_another_place_or_cluster_is_not_adopted() {
    let (_root, config) = joined(1002);
    let mut other_place = config.clone();
    let mut other_cluster = config;
    other_place.id = 3;
    other_cluster.cluster = "green".to_owned();
    for other in [other_place, other_cluster] {
        assert_eq!(adopt(&other), other);
    }
}

#[test]
fn a_damaged_cache_is_not_believed() {
    let (_root, config) = joined(1002);
    let file = config.data.join(ADDRESSES);
    let text = fs::read_to_string(&file).expect("a cache");
    fs::write(&file, text.replace("pinned:", "pinmed:")).expect("a writable file");
    let adopted = adopt(&config);
    assert_eq!((adopted.id, adopted.member().peer.as_str()), (1002, "file:2"));
    assert!(Cache::load(&adopted).is_err());
}
