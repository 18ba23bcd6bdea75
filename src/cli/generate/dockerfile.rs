//! `raft-server generate dockerfile`.

use clap::Args;

use super::{fill, parse_reference};
use crate::cli::image::SINGLE_CLUSTER;

const BUILD_IMAGE: &str = concat!("rust:", env!("CARGO_PKG_RUST_VERSION"), "-slim");

const DOCKER_BUILD: &str =
    concat!("#   docker build -t raft-server:", env!("CARGO_PKG_VERSION"), " .");

#[derive(Args)]
pub struct DockerfileArguments {
    /// Compile the server from this git repository [default: copy the binary, which must be one
    /// for Linux]
    #[arg(long, value_name = "URL", value_parser = parse_reference)]
    git: Option<String>,
    /// Compile the server from the checkout in which the image is built
    #[arg(long, conflicts_with = "git")]
    checkout: bool,
}

pub fn text(arguments: &DockerfileArguments) -> String {
    let install = "RUN cargo install --locked --root /out";
    let steps = match &arguments.git {
        Some(url) => Some(format!("{install} --git {url} raft-server")),
        None if arguments.checkout => Some(format!(
            "WORKDIR /source\nCOPY Cargo.toml Cargo.lock cluster.toml README.md ./\n\
             COPY src src\nCOPY tests tests\n{install} --path ."
        )),
        None => None,
    };
    let (instructions, build, binary) = match steps {
        Some(steps) => (
            DOCKER_BUILD.to_owned(),
            format!("\nFROM {BUILD_IMAGE} AS build\n{steps}\n"),
            "--from=build /out/bin/raft-server",
        ),
        None => (
            format!("#   cp \"$(command -v raft-server)\" .\n{DOCKER_BUILD}"),
            String::new(),
            "raft-server",
        ),
    };
    let values = [
        ("instructions", instructions.as_str()),
        ("build", &build),
        ("binary", binary),
        ("single_cluster", SINGLE_CLUSTER),
    ];
    fill(include_str!("Dockerfile"), &values)
}
