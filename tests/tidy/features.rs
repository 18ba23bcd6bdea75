//! Each feature of `node` lives in its own folder of `node/ext`, and every line that reaches it
//! from the rest of `node` says so.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::source::{
    assert_none, code, contains_word, crate_paths, files, is_for_tests, read, root,
};

const EXT: &str = "src/node/ext";

/// The other features that each feature uses. Any feature may use the events in `ext/mod.rs` and
/// `ext/connection.rs`, and the rest of `node` except `start.rs` and `run.rs`.
const USES: &[(&str, &str)] = &[
    ("auth", "faults feed memory problems readiness"),
    ("backups", "problems stats"),
    ("blocking", "auth memory pubsub tracking"),
    ("client_list", "auth blocking faults feed memory"),
    ("dashboard", "auth faults http memory problems stats"),
    ("disk", "problems stats"),
    ("faults", "dashboard"),
    ("feed", "auth memory"),
    ("http", "auth dashboard faults readiness stats"),
    ("membership", "problems rollback"),
    ("memory", "auth blocking feed problems"),
    ("monitor", "auth memory stats"),
    ("problems", "stats"),
    ("pubsub", "auth blocking memory tracking"),
    ("readiness", "problems"),
    ("redelivery", "memory stats"),
    ("scripts", "memory"),
    ("sentinel", "blocking feed membership problems pubsub tracking"),
    (
        "stats",
        "auth blocking client_list disk memory problems pubsub readiness scripts sentinel tracking",
    ),
    ("tls", "problems stats"),
    ("tracking", "auth blocking feed memory"),
];

/// The files of `node`, without their unit tests.
fn node_files() -> Vec<(PathBuf, String)> {
    let shipped = |text: &str| text.split("\n#[cfg(test)]\nmod tests {").next().map(str::to_owned);
    let files = files("src/node", ".rs").into_iter().filter(|(file, _)| !is_for_tests(file));
    files.filter_map(|(file, text)| Some((file, shipped(&text)?))).collect()
}

/// The entry of `ext` that a file belongs to: a feature, `connection` or `mod`.
fn owner(file: &Path) -> Option<String> {
    let inside = file.strip_prefix(EXT).ok()?.with_extension("");
    Some(inside.iter().next()?.to_string_lossy().into_owned())
}

fn features() -> BTreeSet<String> {
    let owners = node_files().into_iter().filter_map(|(file, _)| owner(&file));
    owners.filter(|name| root().join(EXT).join(name).is_dir()).collect()
}

/// Finds the lines that call a feature or access its state. Naming one of its types does not count.
struct Finder {
    features: BTreeSet<String>,
    /// The methods that `ext` adds to `Connection` and `Client`, with their owners.
    methods: BTreeMap<String, String>,
}

impl Finder {
    fn new() -> Finder {
        let mut methods = BTreeMap::new();
        for (file, text) in node_files() {
            let Some(owner) = owner(&file) else { continue };
            let mut is_inside = false;
            for line in text.lines() {
                is_inside = is_inside && line != "}" || is_impl_of_a_client(line);
                let name = line.strip_prefix("    pub fn ").and_then(|it| it.split('(').next());
                let name =
                    name.or_else(|| line.strip_prefix("    pub(crate) fn ")?.split('(').next());
                methods.extend(name.filter(|_| is_inside).map(|it| (it.to_owned(), owner.clone())));
            }
        }
        Finder { features: features(), methods }
    }

    /// The number of each such line, counted from 0, and the feature.
    fn find(&self, file: &Path, text: &str) -> BTreeSet<(usize, String)> {
        let code = code(text);
        let words: BTreeSet<&str> = code.split(|it| !is_word(it)).collect();
        let mut patterns: Vec<(String, String)> = Vec::new();
        for feature in self.features.iter().filter(|it| words.contains(it.as_str())) {
            let accesses = ["node.", "ext.", "ext::"].map(|start| format!("{start}{feature}"));
            patterns.extend(accesses.map(|access| (access, feature.clone())));
        }
        for (name, feature) in imports(file, &code) {
            let ending = if name.starts_with(char::is_lowercase) { ["::", "("] } else { ["::"; 2] };
            patterns.extend(ending.map(|ending| (format!("{name}{ending}"), feature.clone())));
        }
        let is_on_self = code.lines().any(is_impl_of_a_client);
        for (method, owner) in self.methods.iter().filter(|it| words.contains(it.0.as_str())) {
            let receivers = ["connection.", "it.", "client.", "Connection::", "self."];
            let receivers = receivers.into_iter().filter(|it| is_on_self || *it != "self.");
            patterns.extend(receivers.map(|it| (format!("{it}{method}"), owner.clone())));
        }
        patterns.retain(|(pattern, _)| code.contains(pattern));

        let (mut found, mut is_import) = (BTreeSet::new(), false);
        for (number, line) in code.lines().enumerate() {
            is_import |= line.starts_with("use ") || line.starts_with("pub use ");
            let used = patterns.iter().filter(|(it, _)| !is_import && has_whole(line, it));
            found.extend(used.map(|(_, feature)| (number, feature.clone())));
            is_import &= !line.ends_with(';');
        }
        found
    }
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn is_impl_of_a_client(line: &str) -> bool {
    ["impl Connection {", "impl Client {"].contains(&line)
}

/// Whether `pattern` occurs in `line`, and neither starts nor ends inside an identifier.
fn has_whole(line: &str, pattern: &str) -> bool {
    line.match_indices(pattern).any(|(at, _)| {
        let is_cut = pattern.ends_with(is_word) && line[at + pattern.len()..].starts_with(is_word);
        let is_method = pattern.ends_with('(') && line[..at].ends_with('.');
        !(is_cut || is_method || line[..at].ends_with(is_word))
    })
}

/// Each name that a file imports from a feature, with that feature.
fn imports(file: &Path, code: &str) -> Vec<(String, String)> {
    let import = |path: String| {
        let path = path.strip_prefix("node::ext::")?.trim_end_matches("::self");
        let (feature, name) = (path.split("::").next()?, path.rsplit("::").next()?);
        root().join(EXT).join(feature).is_dir().then(|| (name.to_owned(), feature.to_owned()))
    };
    crate_paths(file, code).into_iter().filter_map(import).collect()
}

/// The names in a line's mark, as in `// ext::feed, ext::auth: why`.
fn marks(line: &str) -> Vec<&str> {
    let Some((_, mark)) = line.split_once("// ext::") else { return Vec::new() };
    let names = mark.split(": ").next().unwrap_or(mark);
    names.split(", ext::").map(str::trim).collect()
}

/// A mark at the end of a line covers that line. One on a line of its own covers the lines up to
/// the next blank one.
fn is_marked(lines: &[&str], number: usize, feature: &str) -> bool {
    let paragraph = lines[..number].iter().rev().take_while(|line| !line.is_empty());
    let comments = paragraph.filter(|line| line.trim_start().starts_with("//"));
    comments.chain([&lines[number]]).flat_map(|it| marks(it)).any(|it| it == feature || it == "*")
}

fn unmarked(finder: &Finder, file: &Path, text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().collect();
    let found = finder.find(file, text).into_iter();
    let found = found.filter(|(number, feature)| !is_marked(&lines, *number, feature));
    found
        .map(|(at, it)| format!("{}:{}: needs the mark ext::{it}", file.display(), at + 1))
        .collect()
}

#[test]
fn the_core_of_node_reaches_a_feature_only_at_marked_lines() {
    let finder = Finder::new();
    let core = node_files().into_iter().filter(|(file, _)| owner(file).is_none());
    assert_none(&core.flat_map(|(file, text)| unmarked(&finder, &file, &text)).collect::<Vec<_>>());
}

#[test]
fn a_planted_use_of_a_feature_is_found() {
    let (finder, file) = (Finder::new(), Path::new("src/node/threads/planted.rs"));
    for (text, count) in [
        ("node.feed.unsubscribe(id);", 1),
        ("node.feed.unsubscribe(id); // ext::auth", 1),
        ("connection.is_monitor()", 1),
        ("use crate::node::ext::feed::announce;\nannounce(node, feeds);", 1),
        ("// ext::feed\n\nnode.feed.unsubscribe(id);", 1),
        ("// ext::auth, ext::feed: why\nlet id = 1;\nnode.feed.unsubscribe(id);", 0),
        ("node.feeds.clear();", 0),
    ] {
        assert_eq!(unmarked(&finder, file, text).len(), count, "{text}");
    }
}

#[test]
fn every_mark_names_a_module() {
    // A mark may also name a feature of a layer below.
    let layers = ["src/node", "src/server", "src/server/gateway", "src/raft"];
    let mut violations = Vec::new();
    for (file, text) in files("src", ".rs") {
        let Some(layer) = layers.iter().rposition(|it| file.starts_with(it)) else { continue };
        let exists = |name: &str| {
            let paths = layers[layer..].iter().map(|it| root().join(it).join("ext").join(name));
            name == "*"
                || paths.into_iter().any(|it| it.is_dir() || it.with_extension("rs").is_file())
        };
        let lines = text.lines().enumerate().filter(|(_, line)| !line.contains("`// ext::"));
        for (number, line) in lines {
            let unknown = marks(line).into_iter().filter(|name| !exists(name));
            violations
                .extend(unknown.map(|it| format!("{}:{}: ext::{it}", file.display(), number + 1)));
        }
    }
    assert_none(&violations);
}

#[test]
fn each_feature_is_one_folder_one_field_and_one_start() {
    let (context, overview) = (read("src/node/context.rs"), read(&format!("{EXT}/mod.rs")));
    let mut violations = Vec::new();
    for feature in features() {
        let parts = [
            (context.contains(&format!("\n    pub {feature}: ")), "a field of Node"),
            (read(&format!("{EXT}/{feature}/mod.rs")).contains("\npub fn start("), "`start`"),
            (overview.contains(&format!("| [`{feature}`] |")), "a row in ext/mod.rs"),
        ];
        let missing = parts.into_iter().filter(|(exists, _)| !exists);
        violations.extend(missing.map(|(_, part)| format!("{feature} lacks {part}")));
    }
    assert_none(&violations);
}

#[test]
fn features_use_exactly_the_features_that_are_listed() {
    let finder = Finder::new();
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (file, text) in node_files() {
        let Some(feature) = owner(&file).filter(|it| finder.features.contains(it)) else {
            continue;
        };
        let paths = crate_paths(&file, &code(&text));
        let is_above =
            |path: &String| path.starts_with("node::start") || path.starts_with("node::run");
        assert!(!paths.iter().any(is_above), "{} uses what starts it", file.display());
        let called = finder.find(&file, &text).into_iter().map(|(_, used)| used);
        let used = called.chain(imports(&file, &code(&text)).into_iter().map(|(_, used)| used));
        let others = used.filter(|used| *used != feature && finder.features.contains(used));
        uses.entry(feature.clone()).or_default().extend(others);
    }
    let row =
        |(feature, used): (String, BTreeSet<String>)| (feature, Vec::from_iter(used).join(" "));
    let actual: Vec<_> = uses.into_iter().map(row).filter(|(_, used)| !used.is_empty()).collect();
    assert_eq!(Vec::from_iter(actual.iter().map(|(it, used)| (&it[..], &used[..]))), USES);
}

/// These two concern every request, and so are the most likely to spread.
#[test]
fn monitor_and_redelivery_are_each_named_in_at_most_five_other_files() {
    let finder = Finder::new();
    let words = [
        ("monitor", &["MONITOR", "Monitors", "Monitoring", "MonitorQueue", "monitors"][..]),
        ("redelivery", &["redeliver", "Redeliver", "Pops", "in_transit", "PopLedger", "held_pops"]),
    ];
    for (feature, words) in words {
        let names_it = |(file, text): &(PathBuf, String)| {
            words.iter().any(|word| contains_word(text, word))
                || finder.find(file, text).iter().any(|(_, used)| used == feature)
        };
        let others = node_files().into_iter().filter(|it| owner(&it.0).as_deref() != Some(feature));
        let files: Vec<PathBuf> = others.filter(names_it).map(|(file, _)| file).collect();
        assert!((1..=5).contains(&files.len()), "{feature} is named in {files:#?}");
    }
}

#[test]
fn node_without_its_features_stays_small() {
    let core = node_files().into_iter().filter(|(file, _)| owner(file).is_none());
    let lines: usize = core.map(|(_, text)| text.lines().count()).sum();
    assert!(lines <= 12_000, "{lines} lines: should some of them be a feature in node/ext?");
}

/// That lets a test or a simulator drive it, with its own bytes and its own time.
#[test]
fn a_connection_and_its_features_do_no_io_and_read_no_clock() {
    let impure = [
        "Node",
        "Client ",
        "Client>",
        "ClientSocket",
        "Instant::now",
        "SystemTime",
        "thread::",
        "fs::",
        "TcpStream",
    ];
    let mut violations = Vec::new();
    for (file, text) in node_files() {
        let code = code(&text);
        let is_part = code.contains("\nimpl Connection {")
            || ["reply_queue.rs", "output.rs", "meter.rs"].iter().any(|name| file.ends_with(name));
        let found = impure.iter().filter(|word| is_part && contains_word(&code, word));
        violations.extend(found.map(|word| format!("{}: {word}", file.display())));
    }
    assert_none(&violations);
}
