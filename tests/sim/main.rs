//! Simulated clusters, and tests of the simulator's linearizability checker.

mod linearizability;
mod replays;
mod simulation;
