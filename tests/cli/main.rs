//! The program as a process: arguments, exit codes and log output.

mod command_line;
mod logger;
mod run_cluster;
mod support;
