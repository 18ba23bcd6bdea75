//! The API of earlier releases still works. The other tests use the types that the server uses.

mod first_protocol;
mod server;
mod session;
