//! Geospatial indexes. The expected replies are those of Redis 8.8 or, for polygons, Valkey 9.1.
//! `tests/external/redis/differential.py` compares many more searches with both.

use super::entry_budget::repeated;
use super::{Client, check, render};
use crate::kv::budget::EntryBudget;

fn sicily() -> Client {
    let mut client = Client::new();
    client.check("GEOADD k 13.361389 38.115556 Palermo 15.087269 37.502669 Catania => :2");
    client
}

#[test]
fn a_position_has_the_score_of_redis() {
    sicily().check(
        "ZRANGE k 0 -1 WITHSCORES => Scored[Palermo 3479099956230698 Catania 3479447370796909]
         GEOPOS k Palermo none => [[Double[13.361389338970184] Double[38.1155563954963]] _list]
         GEOHASH k Palermo none => [sqc8b49rny0 _]
         GEODIST k Palermo Catania => 166274.1516
         GEODIST k Palermo Catania km => 166.2742
         GEODIST k Palermo none => _
         GEOADD k NX CH 1 1 Palermo => :0
         GEOADD k XX CH 1 1 Palermo 1 1 none => :1
         GEOADD k 180 85.05112878 corner => :1
         GEOPOS k corner => [[Double[180] Double[85.05112878]]]",
    );
}

#[test]
fn a_search_selects_orders_and_limits() {
    sicily().check(
        "GEOSEARCH k FROMLONLAT 15 37 BYRADIUS 200 km ASC => [Catania Palermo]
         GEOSEARCH k FROMLONLAT 15 37 BYRADIUS 100 km WITHDIST => [[Catania 56.4413]]
         GEOSEARCH k FROMLONLAT 15 37 BYBOX 400 400 km DESC => [Palermo Catania]
         GEOSEARCH k FROMLONLAT 15 37 BYBOX 400 200 km => [Catania]
         GEORADIUS k 15 37 200 km COUNT 1 WITHHASH => [[Catania :3479447370796909]]
         GEORADIUS_RO k 15 37 200 km COUNT 1 ANY => [Palermo]
         GEORADIUSBYMEMBER_RO k Palermo 0 m => [Palermo]
         GEORADIUSBYMEMBER k Catania inf m ASC => [Catania Palermo]
         GEOSEARCH k BYPOLYGON 3 10 30 20 30 15 45 COUNT 1 WITHDIST => [[Catania 271790.7291]]
         GEOSEARCH k BYPOLYGON 3 10 30 14 30 14 45 => [Palermo]
         GEOSEARCH none FROMMEMBER Palermo BYRADIUS 1 m => []",
    );
}

#[test]
fn a_search_crosses_the_antimeridian_and_the_pole() {
    check(
        "GEOADD k 179.9 0 west -179.9 0 east 0 85 near 179 85 far
         GEORADIUSBYMEMBER k west 30 km ASC => [west east]
         GEORADIUSBYMEMBER k near 1200 km ASC => [near far]
         GEOSEARCH k BYPOLYGON 4 -70 84.9 70 84.9 70 85.05 -70 85.05 => [near]",
    );
}

#[test]
fn a_stored_search_replaces_its_destination() {
    sicily().check(
        "SET d text PX 9000
         GEOSEARCHSTORE d k FROMMEMBER Palermo BYRADIUS 1 km STOREDIST => :1
         ZRANGE d 0 -1 WITHSCORES => Scored[Palermo 0]
         PTTL d => :-1
         GEORADIUS k 15 37 100 km STOREDIST other STORE d => :1
         ZRANGE d 0 -1 WITHSCORES => Scored[Catania 3479447370796909]
         GEORADIUS none 15 37 100 km STORE d => :0
         EXISTS d other => :0",
    );
}

#[test]
fn invalid_arguments_change_nothing() {
    sicily().check(
        "GEOADD k 1 1 a 181 1 b => -ERR invalid longitude,latitude pair 181.000000,1.000000
         GEOADD k 1 1 a nan 1 b => -ERR value is not a valid float
         GEOADD k NX XX 1 1 a => -ERR syntax error
         GEORADIUS k 1 1 -1 m STORE k => -ERR radius cannot be negative
         GEORADIUS k 1 1 1 m STORE k ANY => -ERR the ANY argument requires COUNT argument
         GEORADIUSBYMEMBER k none 1 m STORE k => -ERR could not decode requested zset member
         GEORADIUS_RO k 1 1 1 m STORE k => -ERR syntax error
         GEOSEARCHSTORE k k FROMLONLAT 1 1 BYPOLYGON 3 0 0 1 1 0 1 => -ERR syntax error
         ZCARD k => :2",
    );
}

#[test]
fn a_search_is_charged_for_the_members_and_edges_that_it_visits() {
    let mut client = sicily();
    client.check(&format!("GEOADD k{} => :5000", repeated(5000, " 2.# 48 m#")));
    let mut client = client.with_budget(EntryBudget { time_ms: 1, memory_bytes: 1 << 30 });
    let mut store = |area: &str| render(&client.lines(&format!("GEOSEARCHSTORE d k {area}")));
    assert_eq!(store("FROMMEMBER Palermo BYRADIUS 200 km"), ":2");
    assert_eq!(store("FROMLONLAT 2.5 48 BYRADIUS 200 km COUNT 1 ANY"), ":1");
    assert!(store("FROMLONLAT 2.5 48 BYRADIUS 200 km COUNT 1").starts_with("-TOOBIG"));
    assert_eq!(store("BYPOLYGON 3 2 47 3 49 3 48.99999 COUNT 1"), ":0");
    let many_edges = format!("BYPOLYGON 99{}", " 2 47 3 49 3 48.99999".repeat(33));
    assert!(store(&many_edges).starts_with("-TOOBIG"));
}
