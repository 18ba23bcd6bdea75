//! Limits on passwords, on attempts to authenticate, and on connections that have not.
