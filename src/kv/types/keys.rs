//! Commands on keys of any type, and on databases.

use super::support::{Spec, commands};

pub(super) const COMMANDS: &[Spec] = commands! {};

pub(super) const FORMS: &[Spec] = commands! {};
