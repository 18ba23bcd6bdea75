//! A public path is a promise to every later release, even if rustdoc hides it. So none is added or
//! removed without a change to `public_paths.txt`. Methods, fields and variants are not covered.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::names::{Names, join};
use crate::source::{assert_none, read};

const LIST: &str = "tests/tidy/public_paths.txt";

const HIDDEN: &str = " (hidden)";

/// Adds a line of the list for each public path below `module`, which users reach as `path`.
fn collect(names: &Names, module: &str, path: &str, is_hidden: bool, lines: &mut BTreeSet<String>) {
    for (name, declaration) in names.exports(module) {
        let (path, is_hidden) = (join(path, &name.name), is_hidden || name.is_hidden);
        lines.insert(format!("{path}{}", if is_hidden { HIDDEN } else { "" }));
        if let Some(inner) = declaration.filter(|it| names.is_module(it)) {
            collect(names, &inner, &path, is_hidden, lines);
        }
    }
}

fn public_paths(names: &Names) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    collect(names, "", "", false, &mut lines);
    lines
}

#[test]
fn the_public_paths_are_those_in_the_list() {
    let found = public_paths(&Names::of_library());
    let listed: BTreeSet<String> = read(LIST).lines().map(str::to_owned).collect();
    let new =
        found.difference(&listed).map(|it| format!("make it private, or add to {LIST}: {it}"));
    let lost = listed.difference(&found).map(|it| format!("listed in {LIST}, but gone: {it}"));
    assert_none(&new.chain(lost).collect::<Vec<_>>());
}

#[test]
fn a_planted_path_is_found_however_it_is_exported() {
    let paths_with = |items: &str| {
        let files = [
            ("src/lib.rs", format!("mod m;\n{items}")),
            ("src/m.rs", "pub const fn f() {}\npub(crate) struct Private;".to_owned()),
        ];
        let paths = public_paths(&Names::of(&files.map(|(file, it)| (PathBuf::from(file), it))));
        Vec::from_iter(paths).join(", ")
    };
    for (items, expected) in [
        ("pub(crate) use m::f;\nimpl X {\n    pub fn method() {}\n}", ""),
        ("pub use m::{\n    f, f as g,\n};", "f, g"),
        ("#[doc(hidden)]\n/// Old.\npub use m::*;\npub enum E {}", "E, f (hidden)"),
        ("pub use m::*;\nuse other::f;", ""),
        ("pub mod a {\n    pub use crate::m::*;\n}\npub use a as b;", "a, a::f, b, b::f"),
        ("deprecated!(pub const OLD: u8 => NEW);", "OLD"),
    ] {
        assert_eq!(paths_with(items), expected, "{items}");
    }
}
