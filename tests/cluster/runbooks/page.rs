//! Takes commands and settings from a section of the manual.

use std::fs;
use std::path::Path;

/// A page, relative to the repository, and one of its headings.
pub type Heading = (&'static str, &'static str);

/// The text under one heading, up to the next heading of any level.
#[derive(Default)]
pub struct Section {
    pub title: String,
    /// The commands in `sh` blocks.
    pub commands: Vec<String>,
    /// The lines of `toml` blocks.
    settings: String,
    /// The text outside blocks, on one line.
    prose: String,
}

pub fn sections(page: &str) -> Vec<Section> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{page}: {error}"));
    let mut sections = vec![Section::default()];
    let mut language = None;
    let mut is_continued = false;
    for line in text.lines().map(str::trim) {
        let section = sections.last_mut().expect("a first section");
        match (language, line.strip_prefix("```")) {
            (None, Some(name)) => language = Some(name),
            (Some(_), Some(_)) => language = None,
            (Some("sh"), None) if line.is_empty() || line.starts_with('#') => {}
            (Some("sh"), None) => {
                match section.commands.last_mut().filter(|_| is_continued) {
                    Some(command) => *command += &format!("\n{line}"),
                    None => section.commands.push(line.to_owned()),
                }
                is_continued = line.ends_with(['\\', '|']);
            }
            (Some("toml"), None) => section.settings += &format!("{line}\n"),
            (Some(_), None) => {}
            (None, None) if line.starts_with('#') => {
                let title = line.trim_start_matches(['#', ' ']).to_owned();
                sections.push(Section { title, ..Section::default() });
            }
            (None, None) => section.prose += &format!("{line} "),
        }
    }
    sections
}

/// A section that a test follows. The test fails unless it takes every command of the `sh` blocks,
/// so a step cannot be added to the page without being run.
pub struct Runbook {
    section: Section,
}

impl Runbook {
    pub fn open((page, title): Heading) -> Runbook {
        let section = sections(page).into_iter().find(|section| section.title == title);
        Runbook { section: section.unwrap_or_else(|| panic!("{page} has no heading {title:?}")) }
    }

    /// The next command of the `sh` blocks, as printed. It must contain `words`.
    pub fn next(&mut self, words: &str) -> String {
        let Section { title, commands, .. } = &mut self.section;
        assert!(!commands.is_empty(), "{title:?} has no further command with {words:?}");
        let command = commands.remove(0);
        assert!(command.contains(words), "{title:?}: expected {words:?} in {command:?}");
        command
    }

    /// The commands up to the end of the section, or up to the first that contains `words`.
    pub fn until(&mut self, words: &str) -> Vec<String> {
        let commands = &mut self.section.commands;
        let count = commands.iter().take_while(|command| !command.contains(words)).count();
        commands.drain(..count).collect()
    }

    pub fn rest(&mut self) -> Vec<String> {
        std::mem::take(&mut self.section.commands)
    }

    /// The first code span in the text that contains `words`.
    pub fn inline(&self, words: &str) -> String {
        let Section { title, prose, .. } = &self.section;
        let span = prose.split('`').skip(1).step_by(2).find(|span| span.contains(words));
        span.unwrap_or_else(|| panic!("{title:?} has no code span with {words:?}")).to_owned()
    }

    pub fn settings(&self) -> &str {
        assert!(!self.section.settings.is_empty(), "{:?} has no settings", self.section.title);
        &self.section.settings
    }
}

impl Drop for Runbook {
    fn drop(&mut self) {
        let Section { title, commands, .. } = &self.section;
        let is_followed = commands.is_empty() || std::thread::panicking();
        assert!(is_followed, "{title:?} has commands that the test did not run: {commands:?}");
    }
}
