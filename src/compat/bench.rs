//! The released way to run the load generator.

use std::num::NonZeroU64;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

pub use crate::cli::bench::*;
use crate::cli::client::Connector;

deprecated!(pub const PLACES_MAX: usize => ADDRESSES_MAX);

#[derive(Clone, Debug)]
pub struct Options {
    pub addresses: Vec<String>,
    pub clients: usize,
    pub pipeline: usize,
    pub reads_percent: u64,
    pub keys: u64,
    pub value_bytes: usize,
    pub until: Until,
    pub warmup: Duration,
    pub fill: bool,
    pub to: To,
    pub protocol: Protocol,
    pub timeout: Duration,
    pub outage: bool,
    pub gap: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct ExtraOptions {
    pub rate: Option<NonZeroU64>,
    pub commands: Commands,
}

pub fn run(
    options: &Options,
    stop: &AtomicBool,
    on_progress: &mut dyn FnMut(&Progress),
) -> Result<Report, BenchError> {
    run_with(options, &Connector::default(), stop, on_progress).map_err(|error| match error {
        RunError::Denied(trouble) => BenchError::NothingDone { trouble },
        RunError::Other(error) => error,
    })
}

pub fn run_with(
    options: &Options,
    connector: &Connector,
    stop: &AtomicBool,
    on_progress: &mut dyn FnMut(&Progress),
) -> Result<Report, RunError> {
    run_with_extra(options, ExtraOptions::default(), connector, stop, on_progress)
}

pub fn run_with_extra(
    options: &Options,
    extra: ExtraOptions,
    connector: &Connector,
    stop: &AtomicBool,
    on_progress: &mut dyn FnMut(&Progress),
) -> Result<Report, RunError> {
    let options = BenchOptions {
        addresses: options.addresses.clone(),
        clients: options.clients,
        pipeline: options.pipeline,
        reads_percent: options.reads_percent,
        keys: options.keys,
        value_bytes: options.value_bytes,
        until: options.until,
        warmup: options.warmup,
        fill: options.fill,
        to: options.to,
        protocol: options.protocol,
        timeout: options.timeout,
        outage: options.outage,
        gap: options.gap,
        rate: extra.rate,
        commands: extra.commands,
    };
    measure(&options, connector, stop, on_progress)
}
