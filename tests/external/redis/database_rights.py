"""Random commands of a user with some of the databases, for differential.py --valkey."""

COMMANDS = """
SELECT #; SELECT #; SELECT #; SET a 1; GET a; DBSIZE; KEYS a; MOVE a #; COPY a b DB # REPLACE
SWAPDB # #; FLUSHALL; PUBLISH channel message; PING; WATCH a; UNWATCH; EVAL return(1) 0
ACL DRYRUN confined SELECT #; ACL DRYRUN confined GET a; ACL DRYRUN confined FLUSHALL
"""

# With the databases that they give.
RULES = {"db=1": [1], "db=0,2": [0, 2], "db=1,2 db=2,3": [2, 3], "alldbs": range(4), "resetdbs": []}
RULES |= {"db=1,": [], "db=-1": [], "db=x": []}


def sequence(random, length):
    """The user changes its own databases, and at the end gives way to `default`."""
    templates = COMMANDS.strip().replace("\n", ";").split(";")

    def draw():
        words = random.choice(templates).split()
        return [random.randrange(4) if word == "#" else word for word in words]

    commands = [["ACL", "SETUSER", "confined", "reset", "on", "nopass", "~*", "&*", "+@all"]]
    commands.append(["AUTH", "confined", "any"])
    while len(commands) < length:
        rules = random.choice(list(RULES))
        commands.append(["ACL", "SETUSER", "confined", *rules.split()])
        # Valkey 9.1 lets MOVE and COPY read a forbidden database that is selected. 9.2 does not.
        is_in_own = False
        for words in (draw() for _ in range(30)):
            is_in_own |= words[0] == "SELECT" and words[1] in RULES[rules]
            if is_in_own or words[0] not in ("MOVE", "COPY"):
                commands.append(words)
        queued = [draw() for _ in range(3)]
        queued = [it for it in queued if it[0] not in ("ACL", "WATCH", "MOVE", "COPY")]
        commands += [["UNWATCH"], ["MULTI"], *queued, ["EXEC"]]
    return [*commands, ["RESET"]]
