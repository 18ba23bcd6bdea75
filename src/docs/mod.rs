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
    tour = "learn/tour.md",
    tour_product = "learn/tour-product.md",
    tour_job = "learn/tour-job.md",
    glossary = "learn/glossary.md",
    lab = "learn/lab.md",
    dashboard = "learn/dashboard.md",
    course = "learn/course.md",
    scratch = "learn/scratch.md",
    state_machine = "learn/state-machine.md",

    commands = "use/commands.md",
    command_reference = "use/command-reference.md",
    coordination = "use/coordination.md",
    types = "use/types.md",
    clocks = "use/clocks.md",
    scripts = "use/scripts.md",
    feeds = "use/feeds.md",
    pubsub = "use/pubsub.md",
    caching = "use/caching.md",
    guarantees = "use/guarantees.md",
    limits = "use/limits.md",
    clients = "use/clients.md",
    redis = "use/redis.md",
    applications = "use/applications.md",
    redelivery = "use/redelivery.md",
    importing = "use/importing.md",

    setup = "operate/setup.md",
    members = "operate/members.md",
    sizing = "operate/sizing.md",
    settings = "operate/settings.md",
    deployment = "operate/deployment.md",
    upgrading = "operate/upgrading.md",
    releases = "operate/releases.md",
    backups = "operate/backups.md",
    monitoring = "operate/monitoring.md",
    inspecting = "operate/inspecting.md",
    security = "operate/security.md",
    users = "operate/users.md",
    troubleshooting = "operate/troubleshooting.md",

    architecture = "internals/architecture.md",
    raft_notes = "internals/raft-notes.md",
    storage = "internals/storage.md",
    simulator = "internals/simulator.md",
    extending = "internals/extending.md",
    testing = "internals/testing.md",
    performance = "internals/performance.md",
}
