//! The manual. Start with the [`tour`].
//!
//! Each chapter is a Markdown file in `src/docs/`, which a Git host renders as well.

/// Declares a chapter. `links.html` makes the page's relative links work in rustdoc.
macro_rules! chapters {
    ($($name:ident = $file:literal,)*) => {$(
        #[doc = include_str!($file)]
        #[doc = ""]
        #[doc = include_str!("links.html")]
        pub mod $name {}
    )*};
}

chapters! {
    applications = "applications.md",
    architecture = "architecture.md",
    commands = "commands.md",
    course = "course.md",
    dashboard = "dashboard.md",
    deployment = "deployment.md",
    glossary = "glossary.md",
    guarantees = "guarantees.md",
    lab = "lab.md",
    monitoring = "monitoring.md",
    operations = "operations.md",
    performance = "performance.md",
    pubsub = "pubsub.md",
    raft_notes = "raft-notes.md",
    redis = "redis.md",
    scripts = "scripts.md",
    security = "security.md",
    storage = "storage.md",
    testing = "testing.md",
    tour = "tour.md",
    troubleshooting = "troubleshooting.md",
    types = "types.md",
}
