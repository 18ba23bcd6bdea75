//! The commands on the bits of strings.

use super::support::{Spec, commands};

pub(super) const COMMANDS: &[Spec] = commands! {};
