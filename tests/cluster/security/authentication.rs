//! AUTH, and the commands that show and change users.
