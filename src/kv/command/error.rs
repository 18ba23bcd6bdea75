//! Errors that have no variant of their own, because [`Outcome`] cannot get new ones.
//!
//! Such an error is an [`Outcome::Text`] that reads as it does in RESP: a minus sign, a code and a
//! message. No other text starts with a minus sign. A protocol can therefore pass on an error that
//! it has never heard of. The errors of calls use [`Outcome::error`] instead, because their
//! text need not be a constant.

use super::Outcome;
use crate::kv::users::UsersError;

impl Outcome {
    /// The code, such as `ERR` or `TRYAGAIN`, and the message, if this is an error in text form.
    /// Nothing was executed.
    pub fn as_error(&self) -> Option<(&'static str, &'static str)> {
        let Outcome::Text(text) = self else { return None };
        text.strip_prefix('-')?.split_once(' ')
    }
}

impl From<UsersError> for Outcome {
    fn from(error: UsersError) -> Outcome {
        Outcome::Text(error.reply())
    }
}

impl UsersError {
    /// The error that `outcome` was made from, if any.
    pub fn of(outcome: &Outcome) -> Option<UsersError> {
        outcome.as_error()?;
        UsersError::ALL.iter().copied().find(|error| Outcome::from(*error) == *outcome)
    }
}
