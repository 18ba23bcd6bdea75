//! The number of arguments that a command accepts.

use std::fmt;

/// How many arguments a command takes, not counting its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Arity {
    /// The minimum.
    pub min: usize,
    /// The maximum, or `None` if only the request limits apply.
    pub max: Option<usize>,
}

impl Arity {
    pub(crate) const fn exactly(count: usize) -> Arity {
        Arity { min: count, max: Some(count) }
    }

    pub(crate) const fn between(min: usize, max: usize) -> Arity {
        Arity { min, max: Some(max) }
    }

    pub(crate) const fn at_least(min: usize) -> Arity {
        Arity { min, max: None }
    }

    pub(crate) fn allows(self, count: usize) -> bool {
        count >= self.min && self.max.is_none_or(|max| count <= max)
    }
}

/// `1 argument`, `0 or 1 arguments`, `2 to 4 arguments`, `at least 1 argument`.
impl fmt::Display for Arity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count| if count == 1 { "argument" } else { "arguments" };
        let min = self.min;
        match self.max {
            Some(0) => write!(formatter, "no arguments"),
            Some(max) if max == min => write!(formatter, "{min} {}", plural(min)),
            Some(max) if max == min + 1 => write!(formatter, "{min} or {max} arguments"),
            Some(max) => write!(formatter, "{min} to {max} arguments"),
            None => write!(formatter, "at least {min} {}", plural(min)),
        }
    }
}
