//! Adding, replacing and removing servers through the roster.

mod cluster;
mod operator;
mod replacement;
mod versions;
