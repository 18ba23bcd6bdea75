"""Where we differ from Redis 7 on purpose: each row is run against both, with its own expectation.

The README quotes this table."""

from expect import ANYTHING, NIL, OK, PONG, QUEUED, AnyError, Fails, case

FIVE = ("~a", "~b", "~c", "~d", "~e")

# (what, commands that both get, what Redis answers, what we answer)
DIFFERENCES = [
    ("keys of at most 64 KiB", (["SET", b"~" + b"k" * 65536, "v"],), (OK,), (Fails("TOOBIG"),)),
    ("values of at most 16 MiB", (["SET", "~k", b"v" * ((16 << 20) + 1)], "EXISTS ~k", "DEL ~k"),
     (OK, 1, 1), (Fails("TOOBIG"), 0, 0)),
    ("APPEND up to 16 MiB",
     (f"SETRANGE ~k {(16 << 20) - 1} v", "APPEND ~k v", "STRLEN ~k", "DEL ~k"),
     (16 << 20, (16 << 20) + 1, (16 << 20) + 1, 1), (16 << 20, Fails("TOOBIG"), 16 << 20, 1)),
    ("at most 1,048,576 arguments, the command's name among them",
     (["EXISTS"] + [b"nokey"] * (1 << 20), "PING x"), (0, "x"), (Fails("TOOBIG"), "x")),
    ("replies of at most 64 MiB",
     (["SET", "~k", b"v" * (1 << 20)], ["MGET"] + ["~k"] * 65, "GET ~none", "DEL ~k"),
     (OK, [b"v" * (1 << 20)] * 65, NIL, 1), (OK, Fails("TOOBIG"), NIL, 1)),
    ("requests of at most 64 MiB",
     (["MSET", *(word for key in FIVE for word in (key, b"v" * (13 << 20)))],
      ["EXISTS", *FIVE], ["DEL", *FIVE]),
     (OK, 5, 5), (Fails("TOOBIG"), 0, 0)),
    ("HELLO 1: back to lines, for whoever types", ("HELLO 1", "PING"), (Fails("NOPROTO"), PONG),
     (ANYTHING, PONG)),
    ("settings stand in cluster.toml", ("CONFIG SET appendonly no",), (OK,),
     (Fails("ERR", "cluster.toml"),)),
    ("INFO in a script says nothing about one server",
     (["EVAL", "return #redis.call('INFO', 'cpu') > 0", "0"],), (1,), (NIL,)),
    ("a wrong argument spoils the whole transaction",
     ("MULTI", "SET ~k 1", "EXPIRE ~k soon", "EXEC", "DEL ~k"),
     (OK, QUEUED, QUEUED, [OK, AnyError()], 1), (OK, QUEUED, Fails("ERR"), Fails("EXECABORT"), 0)),
    ("HELLO with a version to come is answered as 3", ("HELLO 4",), (Fails("NOPROTO"),),
     (ANYTHING,)),
    ("CLIENT SETINFO, which came with Redis 7.2", ("CLIENT SETINFO LIB-NAME x",),
     (Fails("ERR"),), (OK,)),
    ("READONLY is welcome though this is no Redis cluster", ("READONLY",), (Fails("ERR"),), (OK,)),
    ("SET IFEQ, after Valkey 8.1 and Redis 8.4", ("SET ~k a", "SET ~k b IFEQ a", "GET ~k"),
     (OK, Fails("ERR"), "a"), (OK, OK, "b")),
    ("GETRANGE to an end before the first byte is nothing",
     ("SET ~k Hello", "GETRANGE ~k 0 -100", "DEL ~k"), (OK, "H", 1), (OK, b"", 1)),
    ("GET takes STALE", ("GET ~k STALE",), (Fails("ERR"),), (NIL,)),
]


def cases(against_redis):
    """The rows as cases, for one of the two."""
    for what, commands, redis, ours in DIFFERENCES:
        yield case(f"differs: {what}", *zip(commands, redis if against_redis else ours))
