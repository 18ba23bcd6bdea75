//! The commands of lists.

use super::support::{Spec, commands};

pub(super) const COMMANDS: &[Spec] = commands! {};
