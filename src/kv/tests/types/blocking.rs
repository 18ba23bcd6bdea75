//! The blocking pops as the state machine executes them: at once.

use super::Client;

#[test]
fn a_blocking_pop_takes_from_the_first_key_that_exists_or_returns_null() {
    let mut client = Client::new();
    for (setup, pop, plain) in [
        ("RPUSH b 1 2 3 4", "BLMPOP 0 2 a b RIGHT COUNT 2", "LMPOP 2 a b RIGHT COUNT 2"),
        ("RPUSH b 5", "BLMOVE b c LEFT RIGHT 0.5", "LMOVE b c LEFT RIGHT"),
        ("RPUSH b 6", "BRPOPLPUSH b c 1e3", "RPOPLPUSH b c"),
        ("ZADD z 1 x 2 y 3 z", "BZMPOP 0 2 a z MAX", "ZMPOP 2 a z MAX"),
        ("LLEN a", "BLMOVE a c LEFT LEFT 0", "LMOVE a c LEFT LEFT"),
        ("LLEN a", "BLPOP a 0", "LMPOP 1 a LEFT"),
        ("LLEN a", "BZPOPMIN a 0", "ZMPOP 1 a MIN"),
    ] {
        client.check(setup);
        let mut other = client.clone();
        assert_eq!(client.run(pop), other.run(plain), "{pop}");
        assert_eq!(client.server.machine.state_hash(), other.server.machine.state_hash(), "{pop}");
    }
    client.check(
        "
        BLPOP a b c 0 => [b 2]
        BRPOP a c b 0 => [c 1]
        BLPOP a z b 0 => -WRONGTYPE
        BLPOP b -1 => -ERR timeout is negative
        BLPOP b soon => -ERR timeout is not a float or out of range
        BZPOPMAX z inf => -ERR timeout is out of range
        BLMOVE b c UP LEFT -1 => -ERR syntax error
        BLMPOP -1 0 b LEFT => -ERR numkeys should be greater than 0
        BLMPOP 0 3 b LEFT => -ERR syntax error
        BZMPOP 0 1 z MIN COUNT 0 => -ERR count should be greater than 0
        LRANGE b 0 -1 => [5]
        ",
    );
}
