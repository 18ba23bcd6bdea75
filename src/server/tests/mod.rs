//! Tests of the gateway and of `Server`: the answers that clients get when leaders change, links
//! break, messages are lost and disks fill up. They use no threads or sockets.

mod admission;
mod budgets;
mod cluster;
mod growth;
mod identity;
mod large;
mod leases;
mod log_retention;
mod log_time;
mod long_journal;
mod message_loss;
mod ordering;
mod pause;
mod pipelines;
mod reads;
mod roster;
mod space;
pub(super) mod support;
mod upgrade;
mod users;
mod wall_clocks;
mod writes;
