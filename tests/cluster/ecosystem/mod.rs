//! Tests with other programs, which `.ci/run` installs. They are `#[ignore]`d.

mod generated_files;
mod monitoring;
mod sharding;
