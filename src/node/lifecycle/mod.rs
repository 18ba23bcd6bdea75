//! Starting and stopping a server: everything before and after its threads do their work.

mod cgroup;
pub mod descriptors;
pub mod host_names;
pub mod listen;
pub mod options;
pub mod progress;
pub mod recovery;
pub mod reload;
pub mod service_manager;
pub mod shutdown;
pub mod startup_gate;
