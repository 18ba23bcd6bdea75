"""Random commands over all types, for differential.py.

A template is a command in which lower-case words stand for generators, `[a b]` is optional, `{a b}`
is repeated and `A|B` is a choice. A few commands are then damaged, to compare the errors too.
"""

import re

TEMPLATES = """
SET string value [NX|XX] [GET] [KEEPTTL]; SET string value PXAT deadline; GET string; GETDEL string
MSET {string value}; MSETNX {string value}; MGET {any}; SETNX any value; GETSET string value
APPEND string value; STRLEN string; SETRANGE string small value; GETRANGE string small small
INCR string; DECRBY string index; INCRBY string integer; INCRBYFLOAT string float
MSETEX 1 string value [NX|XX] [KEEPTTL]; MSETEX 2 any value string value [PXAT deadline] [NX|XX]
INCREX string [BYINT integer] [LBOUND integer] [UBOUND integer] [SATURATE] [PXAT deadline] [ENX]
INCREX string BYFLOAT float [LBOUND float] [UBOUND float] [SATURATE] [PERSIST]; INCREX string
GETEX string PERSIST; GETEX string PXAT deadline; LCS text text [LEN]; SET text value
SETBIT string offset 0|1; GETBIT string offset; BITCOUNT string [index index] [BIT]
BITPOS string 0|1 [index] [index] [BIT]; BITOP AND|OR|XOR any {string}; BITOP NOT any string
BITFIELD string [OVERFLOW WRAP|SAT|FAIL] {SET|INCRBY width offset bits} [GET width offset]
DEL {any}; UNLINK any; EXISTS {any}; TYPE any; RENAME any any; RENAMENX any any; TOUCH {any}
COPY any any [DB database] [REPLACE]; MOVE any database; DBSIZE; KEYS glob; PERSIST any
PEXPIREAT any deadline [NX|XX|GT|LT]; PEXPIRETIME any; EXPIREAT any 1

PFADD counter [member] [value]; PFADD counter visitors; PFADD counter members; DEL counter
PFCOUNT counter; PFCOUNT {counter} [any]; PFMERGE counter [counter] [counter|any]

HSET hash {member value}; HSET hash {member integer}; HMSET hash {member value}; HSET hash fields
HSETNX hash member value; HGET hash member; HMGET hash {member}; HGETALL hash; HKEYS hash
HVALS hash; HDEL hash {member}; HEXISTS hash member; HLEN hash; HSTRLEN hash member
HINCRBY hash member integer; HINCRBYFLOAT hash member float; HRANDFIELD hash 9999 [WITHVALUES]
HSCAN hash 0 COUNT 99999 [MATCH glob] [NOVALUES]; HDEL hash members
HPEXPIREAT hash deadline [NX|XX|GT|LT] named; HEXPIREAT hash 1|4000000000 [NX|XX|GT|LT] named
HEXPIRE|HPEXPIRE hash 0|-1|99999999999999 [NX|XX|GT|LT] named; HPERSIST hash named
HEXPIRETIME|HPEXPIRETIME|HTTL|HPTTL hash named; HGETDEL hash named; HGETEX hash [expiry] named
HSETEX hash [FNX|FXX] [expiry] assigned; HSETEX hash expiry assigned; HGETEX hash PERSIST named
HSETEX hash KEEPTTL assigned; HGETEX hash named [expiry] [expiry]; HSETEX hash assigned [FXX] [FNX]
HSETEX timed [EX|PX 90000000] assigned; HEXPIRE|HPEXPIRE timed 90000000 [NX|XX] named
HTTL|HPTTL timed named; HGETEX timed EX|PX 90000000 named; HGETDEL timed named

LPUSH list {member}; RPUSH list {member}; LPUSHX list {member}; RPUSHX list {member}
RPUSH list members; LPOP list [count]; RPOP list [count]; LMPOP 2 list list LEFT|RIGHT [COUNT count]
LMOVE list list LEFT|RIGHT LEFT|RIGHT; RPOPLPUSH list list; LLEN list; LINDEX list index
LRANGE list index index; LPOS list member [RANK index] [COUNT count] [MAXLEN count]
LSET list index member; LINSERT list BEFORE|AFTER member member; LREM list index member
LTRIM list small index; SORT list|set|zset ALPHA [LIMIT index index] [DESC] [STORE list]
SORT_RO queue|names BY nosort [DESC] [LIMIT index index] [GET # GET hash:*->a GET string:*]
RPUSH queue {member}
SORT list|set|zset BY weight:* [DESC] [STORE list]; MSET {weight:a|weight:0 score}

SADD set {member}; SADD set {integer}; SADD set members; SREM set {member}; SREM set members
SMOVE set set member; SCARD set; SISMEMBER set member; SMISMEMBER set {member}; SMEMBERS set
SINTER {set}; SUNION {set}; SDIFF {set}; SINTERCARD 2 set set [LIMIT count]; SPOP set 0|9999
SINTERSTORE any {set}; SUNIONSTORE set {set}; SDIFFSTORE set {set}; SRANDMEMBER set 0|9999
SSCAN set 0 COUNT 99999 [MATCH glob]

ZADD zset {score member}; ZADD zset [NX|XX] [GT|LT] [CH] {score member}; ZADD zset scored
ZADD zset [NX|XX] [GT|LT] INCR score member; ZINCRBY zset score member; ZCARD zset
ZREM zset {member}; ZREM zset members; ZSCORE zset member; ZMSCORE zset {member}
ZRANK|ZREVRANK zset member [WITHSCORE]; ZCOUNT zset bound bound; ZPOPMIN zset [count]
ZPOPMAX zset [count]; ZMPOP 2 zset zset MIN|MAX [COUNT count]; ZRANDMEMBER zset 9999 [WITHSCORES]
ZRANGE zset index index [REV] [WITHSCORES]; ZREVRANGE zset index index [WITHSCORES]
ZRANGE zset bound bound BYSCORE [REV] [LIMIT index index] [WITHSCORES]
ZRANGEBYSCORE zset bound bound [WITHSCORES] [LIMIT index index]
ZREVRANGEBYSCORE zset bound bound [WITHSCORES] [LIMIT index index]
ZRANGESTORE zset zset index index [REV]
ZRANGESTORE zset zset bound bound BYSCORE [LIMIT count count]
ZREMRANGEBYRANK zset index index; ZREMRANGEBYSCORE zset bound bound; ZSCAN zset 0 COUNT 99999
ZUNION|ZINTER 2 zset zset|set [WEIGHTS small small] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]
ZUNIONSTORE|ZINTERSTORE zset 2 zset|set zset [WEIGHTS score score] [AGGREGATE SUM|MIN|MAX]
ZDIFF 2 zset zset|set [WITHSCORES]; ZDIFFSTORE zset 2 zset zset; ZINTERCARD 2 zset set [LIMIT count]
ZADD names {0 member}; ZLEXCOUNT names edge edge; ZRANGEBYLEX names edge edge [LIMIT index index]
ZREVRANGEBYLEX names edge edge; ZREMRANGEBYLEX names edge edge; ZRANGE names edge edge BYLEX [REV]

GEOADD places [NX|XX] [CH] {position place}; GEOADD places located; GEOPOS places {place}
GEOHASH places {place}; GEODIST places place place [unit]; ZREM places {place}
GEOSEARCH places center shape selection details; GEOSEARCHSTORE near places center shape selection
GEORADIUS|GEORADIUS_RO places position circle selection details
GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO places place circle selection details
GEORADIUS places position circle selection STORE near [WITHDIST]; ZRANGE near 0 -1 WITHSCORES
GEORADIUSBYMEMBER places place circle selection STORE near; SET places:rare a; DEL places:rare

XADD stream [NOMKSTREAM] next {member value}; XADD stream next a value; XADD stream next a 1 b 2
XADD stream MAXLEN [=] count next a 1; XADD stream MINID id next a 1; XADD stream id|partial a 1
XTRIM stream MAXLEN [=] count; XTRIM stream MINID id; XDEL stream {id}; XLEN stream
XRANGE stream first last [COUNT index]; XREVRANGE stream last first [COUNT index]
XSETID stream next [ENTRIESADDED count] [MAXDELETEDID id]; XINFO STREAM stream [FULL]
XREAD [COUNT count] STREAMS stream stream id|0|$|+ id|0|+; XINFO STREAM stream FULL COUNT index
XGROUP CREATE stream group id|0|$ MKSTREAM [ENTRIESREAD 0|-1]; XGROUP CREATE stream group 0
XGROUP SETID stream group id|0|$ [ENTRIESREAD 0|-1]; XGROUP DESTROY stream group
XGROUP CREATECONSUMER|DELCONSUMER stream group consumer; XINFO CONSUMERS stream group
XREADGROUP GROUP group consumer [COUNT count] [NOACK] STREAMS stream >; XINFO GROUPS stream
XREADGROUP GROUP group consumer [COUNT count] STREAMS stream stream >|0 >|id; XACK stream group {id}
XPENDING stream group; XPENDING stream group [IDLE idle] first last index [consumer]
XCLAIM stream group consumer idle {id} [IDLE 90000000] [RETRYCOUNT index] [FORCE] [JUSTID]
XCLAIM stream group consumer 0 id LASTID id; XDELEX stream [KEEPREF|DELREF|ACKED] ids
XACKDEL stream group [KEEPREF|DELREF|ACKED] ids; XACKDEL stream group ACKED ids
XAUTOCLAIM stream group consumer idle first [COUNT count] [JUSTID]
"""

# What only Valkey has, and enough other commands to give it data. Errors that Valkey words
# differently from Redis are in differential.py.
VALKEY_TEMPLATES = """
SET string small; SET string value PXAT deadline; HSET hash {member value}; DEL any
HSETEX hash NX|XX [FNX|FXX] [PXAT deadline] assigned; HPEXPIRETIME hash named
HPEXPIREAT hash deadline XX GT|LT named; HPEXPIREAT hash deadline named
DELIFEQ string small; DELIFEQ any value
ZADD zset {score member}; ZADD zset scored; ZSCAN zset 0 COUNT 99999 [MATCH glob] NOSCORES
GEOADD places located; GEOSEARCH places [center] BYPOLYGON polygon selection details
GEOSEARCH places BYPOLYGON polygon [shape]; GEOSEARCHSTORE near places BYPOLYGON polygon selection
"""

# Parts of templates. One of the alternatives is chosen.
PHRASES = {
    "named": ["FIELDS 1 member", "FIELDS 2 member member", "FIELDS 3 a b member"],
    "ids": ["IDS 1 id", "IDS 3 id id id"],
    "assigned": ["FIELDS 1 member value", "FIELDS 2 a value member value"],
    "expiry": ["PXAT deadline", "PXAT deadline", "EXAT 4000000000", "PXAT 1", "EX 0"],
    "center": ["FROMMEMBER place", "FROMLONLAT position"],
    "shape": ["BYRADIUS circle", "BYBOX length length unit"],
    "circle": ["length unit"],
    "selection": ["[ASC|DESC] [COUNT count]", "[ASC|DESC] COUNT 1|5|150 ANY"],
    "details": ["[WITHCOORD] [WITHDIST] [WITHHASH]"],
}

# The last bits of a distance depend on the C library, so the stored ones do not stay.
DISTANCE_TEMPLATES = ["GEOSEARCHSTORE distances places center shape selection STOREDIST"]
DISTANCE_TEMPLATES += ["GEORADIUS places position circle selection STOREDIST distances"]

# A city, and where the grid of cells wraps around or has its coarsest edges.
REGIONS = [(13.4, 52.5), (0, 0), (180, -20), (-70, 84), (100, -67)]

# Approximate trims depend on the size of Redis' encoding, so this stream has short entries only.
BLOCK_TEMPLATES = ["XTRIM blocks MAXLEN ~ count [LIMIT limit]", "XTRIM blocks MINID ~ id"]
BLOCK_TEMPLATES += ["XTRIM blocks MAXLEN count", "XDEL blocks {id}"]

# Redis 8 lowers an ENTRIESREAD to the number of entries added, but the clients of 7.2 expect it to
# stay. So only that stream, which has had enough entries, is given more than 0.
LAG_TEMPLATES = ["XGROUP CREATE blocks group id|0 [ENTRIESREAD small]", "XINFO GROUPS blocks"]
LAG_TEMPLATES += ["XREADGROUP GROUP g ana COUNT count STREAMS blocks >", "XINFO GROUPS blocks"]

TYPES = ["string", "hash", "list", "set", "zset", "stream"]
MEMBERS = ["a", "b", "c", "ab", "", "0", "1", "2", "-7", "007", "x" * 70, "y" * 700, b"\xff\r\n"]
INTEGERS = [0, 1, -1, 5, 100, 2**31, 2**63 - 1, -(2**63)]
SCORES = [0, 1, 2, 3, -1, 1.5, -2.25, 0.1, "1e3", "inf", "-inf", "+inf", 2**53]
NONSENSE = ["nonsense", "", "1.5", "-1", "nan", "99999999999999999999"]

# Not damaged: the reply would be random, or the error for another of two invalid arguments.
FRAGILE = "SPOP|RAND|SCAN|SORT|EXPIREAT|GETEX"

UNWATCHED = "XGROUP|XREADGROUP|XACK|XCLAIM|XAUTOCLAIM|XSETID|XDELEX"

# Far in the future, in Unix milliseconds: no key expires during a run.
DEADLINE_MS = 4_000_000_000_000


class Commands:
    def __init__(self, random, templates=TEMPLATES):
        self.random = random
        self.templates = [it.strip() for it in re.split(r"[;\n]", templates) if it.strip()]
        self.is_for_valkey = templates == VALKEY_TEMPLATES
        self.last_ms = 0
        choice, between = random.choice, random.randint
        self.generators = {
            "text": lambda: f"text:{between(0, 1)}",
            "counter": lambda: f"counter:{between(0, 3)}",
            "places": lambda: choice(["places:0", "places:1"] * 9 + ["places:rare"]),
            "place": lambda: f"p{between(0, 300)}",
            "length": lambda: choice([0, 1, 30, 500, 3000, 40000]) * random.uniform(0.5, 1),
            "unit": lambda: choice(["m", "KM", "km", "ft", "mi"]),
            "member": lambda: choice(MEMBERS),
            "value": lambda: choice(MEMBERS + INTEGERS + [1.5, "3e2"]),
            "integer": lambda: choice(INTEGERS),
            # Redis saturates the lowest integer to the highest value of a narrow field.
            "bits": lambda: choice([*INTEGERS[:-1], -(2**62)]),
            "float": lambda: choice([1, -1, 0.1, 0.2, 2.5, "1e10", "5.0e3", "1e-7", "inf"]),
            "score": lambda: choice(SCORES),
            "bound": lambda: choice(["", "("]) + str(choice(SCORES)),
            "edge": lambda: choice(["-", "+", "[a", "(a", "[b", "(c", "[", "(0", "[z"]),
            "index": lambda: choice([between(-4, 4), between(-300, 300), -1]),
            "count": lambda: choice([0, 1, 2, 3, 150]),
            "small": lambda: between(0, 5),
            "offset": lambda: between(0, 100),
            "width": lambda: choice(["u1", "u8", "i5", "i16", "u63", "i64"]),
            "database": lambda: choice([0, 1, 15]),
            "deadline": lambda: DEADLINE_MS + between(0, 9),
            "glob": lambda: choice(["*", "*1", "[ah]*", "?", "m1?"]),
            "next": self.next_id,
            "id": lambda: max(self.last_ms - between(0, 12), 0),
            "partial": lambda: f"{self.last_ms}-*",
            "first": lambda: choice(["-", "-", choice(["", "("]) + str(self.generators["id"]())]),
            "last": lambda: choice(["+", "+", choice(["", "("]) + str(self.generators["id"]())]),
            "group": lambda: choice(["g", "g", "g", ""]),
            "consumer": lambda: choice(["ana", "bob", b"\xff"]),
            "idle": lambda: choice([0, 0, -1, 80_000_000]),
            "limit": lambda: choice([0, 99, 100, 200]),
        }

    def next_id(self):
        self.last_ms += 1
        return self.last_ms

    def next(self):
        """One command."""
        words = self.expand(self.random.choice(self.templates))
        is_fragile = re.search(FRAGILE, words[0]) or "weight" in repr(words)
        if "FIELDS" in words:
            # Valkey has errors of its own, and a damaged duration might end during the run.
            is_fragile = self.is_for_valkey or "timed" in words
        if self.random.random() > 0.05 or len(words) < 2 or is_fragile or "names" in words:
            return words
        position = self.random.randrange(1, len(words))
        if self.random.random() < 0.4:
            return words[:position] + words[position + 1 :]
        # The first argument stays, so that no new key appears.
        return words[: max(position, 2)] + [self.random.choice(NONSENSE)] + words[position + 1 :]

    def expand(self, template):
        words = []
        for part in re.findall(r"\[[^]]*\]|\{[^}]*\}|\S+", template):
            if part[0] == "[":
                words += self.expand(part[1:-1]) if self.random.random() < 0.4 else []
            elif part[0] == "{":
                for _ in range(self.random.randint(1, 3)):
                    words += self.expand(part[1:-1])
            else:
                words += self.generate(self.random.choice(part.split("|")))
        return words

    def generate(self, name):
        choice, between = self.random.choice, self.random.randint
        if name in TYPES or name == "any":
            kind = choice(TYPES) if name == "any" or self.random.random() < 0.03 else name
            return [f"{kind}:{between(0, 2)}"]
        if name in PHRASES:
            return self.expand(choice(PHRASES[name]))
        if name == "position":
            return self.position(choice(REGIONS))
        if name == "located":
            numbers = self.random.sample(range(300), between(1, 200))
            return [word for it in numbers for word in [*self.generate("position"), f"p{it}"]]
        if name == "polygon":
            # Valkey finds nothing if the center of a polygon is beyond the edge of the map.
            region, count = choice([it for it in REGIONS if abs(it[1]) < 80]), between(3, 8)
            return [count, *(word for _ in range(count) for word in self.position(region))]
        if name == "visitors":
            # Of every length modulo 8, and at times enough for a dense HyperLogLog.
            return [self.random.randbytes(between(1, 20)) for _ in range(choice([30, 700, 2000]))]
        if name in ("members", "fields", "scored"):
            # Enough to leave the packed forms, and to come back.
            start, prefix = between(0, 300), choice(["", "m"])
            members = [f"{prefix}{it}" for it in range(start, start + between(1, 400))]
            if name == "members":
                return members
            pairs = [(between(0, 50), it) if name == "scored" else (it, 1) for it in members]
            return [word for pair in pairs for word in pair]
        return [self.generators[name]() if name in self.generators else name]

    def position(self, region):
        """A longitude and a latitude, between meters and hundreds of kilometers from `region`."""
        spread = self.random.choice([0.001, 0.1, 1, 10])
        longitude, latitude = (it + self.random.uniform(-spread, spread) for it in region)
        latitude = latitude if latitude < 85 else 170 - latitude
        return [(longitude + 180) % 360 - 180, latitude]

    def next_queued(self):
        """An invalid argument of COPY aborts a transaction here: see src/docs/use/redis.md."""
        while True:
            words = self.expand(self.random.choice(self.templates))
            if words[0] != "COPY":
                return words

    def stream_burst(self):
        """Many commands on streams in a row, so that groups have something to read."""
        templates = [it for it in self.templates if it.startswith("X")]
        key = self.generate("stream")[0]
        chosen = [it.replace("stream", key) for it in self.random.choices(templates, k=120)]
        commands = [["DEL", key], *map(self.expand, chosen)]
        for template in self.random.choices(BLOCK_TEMPLATES, k=3):
            count = self.random.randint(5, 150)
            commands += [self.expand("XADD blocks next a 1") for _ in range(count)]
            commands += map(self.expand, [template, *LAG_TEMPLATES])
        return commands

    def sequence(self, length):
        """About `length` commands, with transactions, changes of database, and flushes."""
        commands = []
        while len(commands) < length:
            draw = self.random.random()
            if draw < 0.02:
                # A change of a consumer group counts for WATCH here: see src/docs/use/types.md.
                between = self.next()
                between = ["PING"] if re.match(UNWATCHED, between[0]) else between
                # So does the padding by a BITFIELD that then fails, which Redis 8.8 overlooks.
                between = ["PING"] if between[0] == "BITFIELD" and "FAIL" in between else between
                commands += [self.expand("WATCH {any}"), between, ["MULTI"]]
                commands += [self.next_queued() for _ in range(self.random.randint(0, 5))]
                commands.append(["EXEC" if self.random.random() < 0.9 else "DISCARD"])
            elif draw < 0.025:
                commands.append(self.expand("SELECT database"))
            elif draw < 0.026:
                commands.append(self.expand("FLUSHDB|FLUSHDB|FLUSHALL [ASYNC]"))
            elif draw < 0.028 and any(it.startswith("X") for it in self.templates):
                commands += self.stream_burst()
            elif draw < 0.032 and any(it.startswith("GEORADIUS") for it in self.templates):
                commands.append(self.expand(self.random.choice(DISTANCE_TEMPLATES)))
                commands += [["ZRANGE", "distances", 0, -1, "WITHSCORES"], ["DEL", "distances"]]
            else:
                commands.append(self.next())
        return commands
