//! What the gateway does under overload, without space or a leader, and for unusual requests.
//!
//! | file | contents |
//! |---|---|
//! | `admission` | which requests are refused on arrival |
//! | `pipeline` | extending a refusal to the rest of its pipeline |
//! | `backpressure` | waiting for capacity, in turns |
//! | `growth` | how much the writes in flight may add to the store |
//! | `throttle` | keeping slow writes from piling up in the log |
//! | `space` | refusing writes when disks or memory are full |
//! | `large` | deadlines, retries and admission of large requests |
//! | `overdue` | retrying reads that found the state too old |
//! | `removal` | refusing pops just before this server is removed |
//! | `pause` | holding writes back during a leadership transfer |

mod admission;
pub(super) mod backpressure;
pub(super) mod growth;
pub(super) mod large;
mod overdue;
pub(super) mod pause;
mod pipeline;
pub(super) mod removal;
pub(super) mod space;
pub(super) mod throttle;
