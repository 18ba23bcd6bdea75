// Each page is a Markdown file below `src/docs/`, so that a Git host renders it as well.
#![doc = include_str!("README.md")]
#![doc = ""]
#![doc = include_str!("links.html")]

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
    applications = "use/applications.md",
    architecture = "internals/architecture.md",
    commands = "use/commands.md",
    course = "learn/course.md",
    dashboard = "learn/dashboard.md",
    deployment = "operate/deployment.md",
    glossary = "learn/glossary.md",
    guarantees = "use/guarantees.md",
    lab = "learn/lab.md",
    monitoring = "operate/monitoring.md",
    operations = "operate/operations.md",
    performance = "internals/performance.md",
    pubsub = "use/pubsub.md",
    raft_notes = "internals/raft-notes.md",
    redis = "use/redis.md",
    scripts = "use/scripts.md",
    security = "operate/security.md",
    storage = "internals/storage.md",
    testing = "internals/testing.md",
    tour = "learn/tour.md",
    troubleshooting = "operate/troubleshooting.md",
    types = "use/types.md",
}
