//! Limits on users and their rules. They affect the result of an entry.
