//! The limits on memory. Most of these tests read `/proc`.

#[cfg(target_os = "linux")]
mod budget;
#[cfg(target_os = "linux")]
mod entries;
#[cfg(target_os = "linux")]
mod plan;
#[cfg(target_os = "linux")]
mod replies;
#[cfg(target_os = "linux")]
mod store;
mod store_limit;
#[cfg(target_os = "linux")]
mod tools;
