//! Tests of the Raft core, without threads, sockets or disks.

mod explore;
mod paper;
mod render;
mod scripts;
mod support;
