//! The values of one scrape, as a collector for `prometheus-client`.

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

use crate::node::logging::histogram::{BOUNDS_US, Distribution};

/// The metric families, in the order in which they were added. Names are without the prefix, and
/// those of counters without `_total`.
#[derive(Debug, Default)]
pub struct Scrape(Vec<Family>);

/// The series of one metric. All have the same type.
#[derive(Debug)]
pub struct Family {
    name: &'static str,
    help: &'static str,
    series: Vec<(Vec<(&'static str, String)>, Value)>,
}

#[derive(Debug)]
pub enum Value {
    Gauge(u64),
    Seconds(f64),
    Counter(u64),
    SecondsTotal(f64),
    Histogram(Distribution),
}

impl Scrape {
    /// Adds a metric. It is left out unless it gets a series.
    pub fn family(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.0.push_mut(Family { name, help, series: Vec::new() })
    }

    /// Adds a metric without labels.
    pub fn add(&mut self, name: &'static str, help: &'static str, value: Value) {
        self.family(name, help).add(&[], value);
    }

    pub fn gauge(&mut self, name: &'static str, help: &'static str, value: u64) {
        self.add(name, help, Value::Gauge(value));
    }

    pub fn counter(&mut self, name: &'static str, help: &'static str, value: u64) {
        self.add(name, help, Value::Counter(value));
    }
}

impl Family {
    pub fn add(&mut self, labels: &[(&'static str, &str)], value: Value) {
        let labels = labels.iter().map(|(name, text)| (*name, (*text).to_owned())).collect();
        self.series.push((labels, value));
    }
}

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for Family { name, help, series } in &self.0 {
            let Some((_, first)) = series.first() else { continue };
            let mut family = encoder.encode_descriptor(name, help, None, first.metric_type())?;
            for (labels, value) in series {
                value.encode(family.encode_family(labels)?)?;
            }
        }
        Ok(())
    }
}

impl Value {
    fn metric_type(&self) -> MetricType {
        match self {
            Value::Gauge(_) | Value::Seconds(_) => MetricType::Gauge,
            Value::Counter(_) | Value::SecondsTotal(_) => MetricType::Counter,
            Value::Histogram(_) => MetricType::Histogram,
        }
    }

    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        match self {
            Value::Gauge(value) => encoder.encode_gauge(value),
            Value::Seconds(value) => encoder.encode_gauge(value),
            Value::Counter(value) => encoder.encode_counter::<NoLabelSet, _, u64>(value, None),
            Value::SecondsTotal(value) => encoder.encode_counter::<NoLabelSet, _, u64>(value, None),
            Value::Histogram(values) => {
                let bounds = BOUNDS_US.iter().map(|us| *us as f64 / 1e6).chain([f64::INFINITY]);
                let buckets: Vec<(f64, u64)> = bounds.zip(values.buckets).collect();
                let sum = values.sum.as_secs_f64();
                encoder.encode_histogram::<NoLabelSet>(sum, values.count(), &buckets, None)
            }
        }
    }
}

pub fn timestamp(time: SystemTime) -> Value {
    Value::Gauge(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}
