//! Resolves paths in the library's source, by its declarations and `use` items.
//!
//! It reads the layout that rustfmt produces: an item starts a line, at the indentation of its
//! module. An item that a macro defines is known only where a `use` names it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::source::{files, module, module_path};

const ITEM_KINDS: [&str; 8] = ["mod", "struct", "enum", "trait", "type", "static", "fn", "const"];

/// A name that a module declares or imports.
#[derive(Clone)]
pub struct Name {
    /// `*` for a glob.
    pub name: String,
    /// The path after `use`, if the name is imported.
    source: Option<String>,
    is_module: bool,
    is_public: bool,
    pub is_hidden: bool,
}

/// The names in each module, by its path. That of the crate's root is empty.
pub struct Names(BTreeMap<String, Vec<Name>>);

pub fn join(module: &str, name: &str) -> String {
    if module.is_empty() { name.to_owned() } else { format!("{module}::{name}") }
}

impl Names {
    pub fn of_library() -> Names {
        let mut files = files("src", ".rs");
        files.retain(|(file, _)| !["mini", "main"].contains(&module(file).as_str()));
        Names::of(&files)
    }

    pub fn of(files: &[(PathBuf, String)]) -> Names {
        let mut names = Names(BTreeMap::new());
        for (file, text) in files {
            let module = Some(module_path(file)).filter(|it| it != "lib").unwrap_or_default();
            names.read_module(module, &mut text.lines(), "");
        }
        names
    }

    /// Reads to the end of the file, or of the inline module whose items have this indentation.
    fn read_module(&mut self, module: String, lines: &mut std::str::Lines<'_>, indent: &str) {
        let (mut found, mut is_hidden) = (Vec::new(), false);
        while let Some(line) = lines.next() {
            let Some(line) = line.strip_prefix(indent) else {
                if line.trim() == "}" {
                    break;
                }
                continue;
            };
            if line.starts_with(['#', '/']) {
                is_hidden |= line == "#[doc(hidden)]";
                continue;
            }
            let is_hidden = std::mem::take(&mut is_hidden);
            let line = line.trim_start_matches("deprecated!(");
            let (visibility, item) = split_visibility(line);
            let (is_public, is_module) = (visibility == "pub", item.starts_with("mod "));
            let name = |name, source| Name { name, source, is_module, is_public, is_hidden };
            if let Some(start) = item.strip_prefix("use ") {
                let mut tree = start.to_owned();
                while !tree.contains(';') {
                    tree += lines.next().expect("a `use` ends with a semicolon");
                }
                let (tree, _) = tree.split_once(';').expect("it was just found");
                found.extend(imports("", tree).into_iter().map(|(it, path)| name(it, Some(path))));
            } else if let Some(declared) = declared_name(item) {
                if is_module && item.ends_with('{') {
                    self.read_module(join(&module, declared), lines, &format!("{indent}    "));
                }
                found.push(name(declared.to_owned(), None));
            }
        }
        self.0.insert(module, found);
    }

    pub fn is_module(&self, path: &str) -> bool {
        self.0.contains_key(path)
    }

    /// Where the item is declared that `path` names in `module`. `None` for another crate's item.
    pub fn resolve(&self, module: &str, path: &str) -> Option<String> {
        let (mut current, mut segments) = (module.to_owned(), path.split("::").peekable());
        while let Some(segment) = segments.next() {
            current = match segment {
                "crate" => String::new(),
                "self" | "*" => current,
                "super" => current.rsplit_once("::").map_or("", |(parent, _)| parent).to_owned(),
                name if segments.peek().is_some() && self.is_module(&join(&current, name)) => {
                    join(&current, name)
                }
                name => self.look_up(&current, name)?,
            };
        }
        Some(current)
    }

    /// A module and a function may have the same name. The public one is taken.
    fn look_up(&self, module: &str, name: &str) -> Option<String> {
        let named = self.0.get(module)?.iter().filter(|it| it.name == name);
        match named.max_by_key(|it| (it.is_public, !it.is_module)) {
            Some(found) => self.declaration(module, found),
            None => self.globs(module).find_map(|(_, source)| self.look_up(&source, name)),
        }
    }

    fn declaration(&self, module: &str, name: &Name) -> Option<String> {
        match &name.source {
            // A macro or another crate.
            Some(source) if *source == name.name => None,
            Some(source) => self.resolve(module, source),
            None => Some(join(module, &name.name)),
        }
    }

    /// The public globs of a module, each with the module that it imports.
    fn globs(&self, module: &str) -> impl Iterator<Item = (&Name, String)> {
        let globs = self.0[module].iter().filter(|it| it.name == "*" && it.is_public);
        globs.map(move |glob| (glob, self.declaration(module, glob).expect("a module of ours")))
    }

    /// The public names of a module, each with its declaration if that is known.
    pub fn exports(&self, module: &str) -> Vec<(Name, Option<String>)> {
        let own = self.0[module].iter().filter(|it| it.is_public && it.name != "*");
        let mut exports: Vec<_> =
            own.map(|it| (it.clone(), self.declaration(module, it))).collect();
        for (glob, source) in self.globs(module) {
            for (mut name, declaration) in self.exports(&source) {
                // Even a private name shadows one from a glob, but a module shadows no function.
                let shadows = |it: &Name| it.name == name.name && (name.is_module || !it.is_module);
                if !self.0[module].iter().any(shadows) {
                    name.is_hidden |= glob.is_hidden;
                    exports.push((name, declaration));
                }
            }
        }
        exports
    }
}

fn split_visibility(line: &str) -> (&str, &str) {
    match line.split_once(if line.starts_with("pub(") { ") " } else { " " }) {
        Some((visibility, item)) if visibility.starts_with("pub") => (visibility, item),
        _ => ("", line),
    }
}

/// The name in `struct Name …`, `const fn name(…)` and the like.
fn declared_name(item: &str) -> Option<&str> {
    let (kind, rest) = item.split_once(' ')?;
    let name = rest.trim_start_matches("fn ").split(|it: char| !it.is_alphanumeric() && it != '_');
    name.take(1).find(|_| ITEM_KINDS.contains(&kind))
}

/// The names that a `use` tree imports, each with its path.
fn imports(prefix: &str, tree: &str) -> Vec<(String, String)> {
    let tree = tree.trim();
    let Some((start, branches)) = tree.split_once('{') else {
        let (path, alias) = tree.split_once(" as ").unzip();
        let path = format!("{prefix}{}", path.unwrap_or(tree));
        let path = path.trim_end_matches("::self");
        let name = alias.or(path.rsplit("::").next()).unwrap_or_default();
        return vec![(name.to_owned(), path.to_owned())];
    };
    let mut depth = 0;
    let ends_branch = |letter: char| {
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        letter == ',' && depth == 0
    };
    let branches = branches.strip_suffix('}').expect("braces match").split(ends_branch);
    let branches = branches.filter(|branch| !branch.trim().is_empty());
    branches.flat_map(|branch| imports(&format!("{prefix}{start}"), branch)).collect()
}
