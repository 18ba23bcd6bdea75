//! Commands on strings.

use super::support::{Spec, commands};

pub(super) const COMMANDS: &[Spec] = commands! {};

pub(super) const FORMS: &[Spec] = commands! {};
