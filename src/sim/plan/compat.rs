//! Released names of this module that have since been replaced.

pub use super::{
    ClientProfile as ClientHabits, DiskProfile as DiskHabits, NetworkProfile as NetworkHabits,
};
