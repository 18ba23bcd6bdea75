//! The commands of sorted sets.

use super::support::{Spec, commands};

pub(super) const COMMANDS: &[Spec] = commands! {};
