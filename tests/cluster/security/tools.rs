//! `certs`, and the other subcommands against a secure cluster.
