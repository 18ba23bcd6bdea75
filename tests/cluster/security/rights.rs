//! What each kind of user may do.
