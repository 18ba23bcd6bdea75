"""Random commands on function libraries, for differential.py."""

from commands import Commands

BODIES = [
    "return {keys, arguments, shared.limit}",
    "return redis.call('INCRBY', keys[1] or 'string:0', arguments[1] or 1)",
    "return redis.pcall('LRANGE', keys[1] or 'list:0', 0, 2)",
    "redis.setresp(3) return {map = {n = twice(#arguments)}}",
    "return redis.error_reply('MINE ' .. #keys)",
    "return missing",
    "return KEYS[1]",
    "local t = shared.absent return t.field",
    "redis.register_function('late', twice)",
    "local reply = redis.call('FCALL', 'a', 0) return reply",
]
FLAGS = ["", "'no-writes'", "'allow-oom', 'no-cluster'", "'allow-stale', 'No-Writes'", "'bad'"]
HEADS = ["#!lua name=one", "#!lua name=two", "#!LUA  NAME='one'", "#!lua name=Two"] * 5
HEADS += ["", "#!lua", "#!js name=one", "#!lua name=a-b", "#!lua name=one x", "#!lua name=a name=b"]
FAULTS = [
    "return 1 +",
    "x = 1",
    "redis.call('PING')",
    "local n = #nil",
    "pairs({})",
    "do return end",
]
FAULTS += [
    f"redis.register_function{it}"
    for it in ["()", "('x')", "('x', 1)", "({}, twice)", "('', twice)", "{}", "{callback = 1}"]
]


def library(random):
    """Each has one function that another may have, so that an error can name only that one."""
    lines = [random.choice(HEADS), "local shared = {limit = 3}"]
    lines.append("local function twice(n) return 2 * n end")
    if random.random() < 0.15:
        lines.append(random.choice(FAULTS))
    callback = f"function(keys, arguments) {random.choice(BODIES)} end"
    name, flags = random.choice("abc"), random.choice(FLAGS)
    named = f"function_name = '{name}', callback = {callback}, flags = {{{flags}}}"
    forms = [f"('{name}', {callback})", f"{{{named}}}", f"{{{named}, description = 'text'}}"]
    return "\n".join([*lines, "redis.register_function" + random.choice(forms)])


TEMPLATES = [
    "FUNCTION LOAD [REPLACE] library",
    "FUNCTION LOAD REPLACE|REPLACE|REPLACE|KEEP library",
    "FUNCTION DELETE one|two|Two",
    "FUNCTION LIST [WITHCODE] [LIBRARYNAME t*|ONE|?] [WITHCODE]",
    "FUNCTION STATS|STATS|KILL",
    "FUNCTION RESTORE value [APPEND|REPLACE|FLUSH|KEEP] [FLUSH]",
    *["FCALL|FCALL|FCALL_RO a|b|c|A 1 string|list [small]", "FCALL a|b|c 0 [value]"] * 3,
]


def sequence(random, length):
    commands = Commands(random)
    commands.generators["library"] = lambda: library(random)
    templates = ["FUNCTION FLUSH [SYNC|ASYNC|LATER]", *random.choices(TEMPLATES, k=length)]
    return list(map(commands.expand, templates))
