//! The dashboard's HTTP interface, and the faults that it injects.

mod api;
mod console;
mod faults;
mod keys;
mod protection;
mod reports;
