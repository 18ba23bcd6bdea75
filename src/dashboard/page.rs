//! A recording, or all lessons, as one HTML page that needs no other file.
//!
//! The page runs the same modules as the dashboard. An import map gives each a `data:` URL, and
//! their relative imports, which such a URL cannot resolve, become the names in that map.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::Serialize;

use super::{Recording, assets};

/// How the paths of the style sheets start. The list of assets has them in this order too.
const STYLES: [&str; 3] = ["styles/base", "styles/picture", "styles/replay"];

/// Allows what is in the page, and no connection.
const POLICY: &str = "default-src 'none'; script-src 'unsafe-inline' data:; \
    style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'";

impl Recording {
    /// A page that plays this recording, and makes no request.
    pub fn to_html(&self) -> String {
        page(&self.title, "replay/main.js", "recording", self)
    }
}

/// A page that lists and plays the lessons, and makes no request. `files` has the contents of each
/// file of `web/lessons/`, by its name without the extension.
pub fn lessons_page(files: &BTreeMap<&str, serde_json::Value>) -> String {
    page("Raft", "replay/lessons-page.js", "lessons", files)
}

/// The module `entry` finds its data in the element with the id `data_id`.
fn page(title: &str, entry: &str, data_id: &str, data: &impl Serialize) -> String {
    let title = title.replace('&', "&amp;").replace('<', "&lt;");
    let is_style = |path: &str| STYLES.iter().any(|start| path.starts_with(start));
    let styles = assets::FILES.iter().filter(|(path, _)| is_style(path));
    let styles: String = styles.map(|(_, text)| *text).collect();
    let mut modules = BTreeMap::new();
    add_module(entry, &mut modules);
    let import_map = script_data(&BTreeMap::from([("imports", modules)]));
    let data = script_data(data);
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{POLICY}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<link rel="icon" href="data:,">
<style>
{styles}</style>
<script type="importmap">{import_map}</script>
<script type="application/json" id="{data_id}">{data}</script>
<script type="module">import '{entry}';</script>
</head>
<body><noscript>This page needs JavaScript.</noscript></body>
</html>
"#
    )
}

fn text_of(path: &str) -> &'static str {
    assets::get(path).unwrap_or_else(|| panic!("{path} is not in the list of assets")).1
}

/// Adds the URL of a module, and those of all modules that it imports.
fn add_module(path: &str, urls: &mut BTreeMap<String, String>) {
    if urls.contains_key(path) {
        return;
    }
    urls.insert(path.to_owned(), String::new()); // so that a cycle of imports ends
    let mut text = String::new();
    for line in text_of(path).lines() {
        match split_import(line) {
            Some((start, relative)) => {
                let imported = resolve(path, relative);
                add_module(&imported, urls);
                text += &format!("{start}'{imported}';\n");
            }
            None => text.extend([line, "\n"]),
        }
    }
    // Without this name, a browser's error messages would quote the whole URL.
    text += &format!("//# sourceURL={path}\n");
    urls.insert(path.to_owned(), data_url(&text));
}

/// Splits the last line of an import into its start and its relative path.
fn split_import(line: &str) -> Option<(&str, &str)> {
    let (start, path) = line.strip_suffix("';")?.split_once('\'')?;
    let is_import = start.ends_with(" from ") || start == "import ";
    (is_import && path.starts_with('.')).then_some((start, path))
}

/// The path below `web/` of the file that `importer` calls `relative`.
fn resolve(importer: &str, relative: &str) -> String {
    let mut parts: Vec<&str> = importer.split('/').collect();
    parts.pop();
    for part in relative.split('/') {
        match part {
            "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

fn data_url(script: &str) -> String {
    let mut url = "data:text/javascript;charset=utf-8,".to_owned();
    for byte in script.bytes() {
        match byte {
            b' '..=b'~' if !b"%#?".contains(&byte) => url.push(byte.into()),
            _ => write!(url, "%{byte:02X}").expect("a string has space"),
        }
    }
    url
}

/// JSON in which no text can end the script element around it, or open a comment.
fn script_data(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("plain data serializes to JSON");
    json.replace('<', "\\u003c").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
}
