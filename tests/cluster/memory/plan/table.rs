//! The command table, as a server describes it in `COMMAND` and `COMMAND DOCS`.

use super::client::Reply;
use super::servers::Servers;

/// These change what later requests on their connection mean. Rounds and listeners send them.
const STATEFUL: &str = "multi exec discard once feed monitor hello auth client select reset quit
    subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe";

/// These change the cluster's members, users or settings, belong to the `backup` tool, or are off
/// by default.
const ADMINISTRATIVE: &str = "raft fault acl config backup cluster";

pub struct Command {
    pub name: String,
    pub writes: bool,
    /// Its ACL categories, such as `@hash`.
    pub categories: Vec<String>,
    pub arguments: Vec<Argument>,
}

pub struct Argument {
    pub name: String,
    /// `key`, `oneof`, `block`, `pure-token`, or the type of a value.
    pub kind: String,
    /// The keyword before it.
    pub token: Option<String>,
    pub is_optional: bool,
    pub is_multiple: bool,
    /// The alternatives of a `oneof`, or the parts of a `block`.
    pub inner: Vec<Argument>,
}

impl Command {
    pub fn is_in(&self, category: &str) -> bool {
        self.categories.iter().any(|it| it == category)
    }

    /// Whether its cost can grow with the size of a stored value.
    pub fn is_heavy(&self) -> bool {
        self.is_in("@slow") && self.arguments.iter().any(|it| it.kind == "key")
    }
}

/// Every command that a load can repeat.
pub fn read(servers: &Servers) -> Vec<Command> {
    let rows = servers.call(1, "COMMAND");
    let docs = servers.call(1, "COMMAND DOCS");
    let command = |row: &Reply| {
        let row = row.items();
        let name = row[0].text();
        Command {
            writes: texts(&row[2]).iter().any(|flag| flag == "write"),
            categories: texts(&row[6]),
            arguments: arguments(docs.get(&name).expect("every command is documented")),
            name,
        }
    };
    let excluded = || STATEFUL.split_whitespace().chain(ADMINISTRATIVE.split_whitespace());
    let commands = rows.items().iter().map(command);
    commands.filter(|command| excluded().all(|name| name != command.name)).collect()
}

fn texts(list: &Reply) -> Vec<String> {
    list.items().iter().map(Reply::text).collect()
}

fn arguments(docs: &Reply) -> Vec<Argument> {
    let argument = |docs: &Reply| {
        let flags = docs.get("flags").map(texts).unwrap_or_default();
        Argument {
            name: docs.get("name").expect("a name").text(),
            kind: docs.get("type").expect("a type").text(),
            token: docs.get("token").map(Reply::text),
            is_optional: flags.iter().any(|flag| flag == "optional"),
            is_multiple: flags.iter().any(|flag| flag == "multiple"),
            inner: arguments(docs),
        }
    };
    docs.get("arguments").map_or(Vec::new(), |list| list.items().iter().map(argument).collect())
}
