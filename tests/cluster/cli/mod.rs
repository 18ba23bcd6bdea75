//! The program as a process: arguments, exit codes and log output.

mod bench;
mod certs;
mod command_line;
mod course;
mod dev;
mod generate;
mod json_logger;
mod logger;
mod program;
mod replay;
mod run_cluster;
mod scratch;
mod secure_cluster;
