//! Starting and stopping a server: everything before and after its threads do their work.

pub mod descriptors;
pub(crate) mod dry_run;
mod early_requests;
pub mod host_names;
pub(crate) mod inputs;
pub mod listen;
pub mod options;
pub mod progress;
pub mod recovery;
pub mod service_manager;
pub mod shutdown;
pub mod startup_gate;
