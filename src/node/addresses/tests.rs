//! Tests of the precedence of addresses, and of adopting them.
