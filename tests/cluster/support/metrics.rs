//! Reads a server's `/metrics`.

use std::collections::BTreeMap;

use super::{Cluster, LEADER_TIMEOUT, wait_for};

/// The samples of one scrape, by their name without the prefix, followed by their labels.
#[derive(Debug)]
pub struct Metrics(pub BTreeMap<String, f64>);

impl Metrics {
    pub fn get(&self, series: &str) -> f64 {
        *self.0.get(series).unwrap_or_else(|| panic!("no series {series} in {:#?}", self.0))
    }

    /// 0 if the command has not been used.
    pub fn requests(&self, command: &str, outcome: &str) -> f64 {
        let series = format!("requests_total{{command=\"{command}\",outcome=\"{outcome}\"}}");
        self.0.get(&series).copied().unwrap_or_default()
    }
}

impl Cluster {
    pub fn metrics(&self, id: usize) -> Metrics {
        let response = self.http_get(id, "/metrics").expect("a response");
        assert_eq!(response.status, 200, "{}", response.body);
        let samples = response.body.lines().filter(|line| !line.starts_with('#')).map(|line| {
            let sample = line.strip_prefix("raft_server_").and_then(|it| it.rsplit_once(' '));
            let (series, value) = sample.unwrap_or_else(|| panic!("not a sample: {line}"));
            (series.to_owned(), value.parse().expect("a number"))
        });
        Metrics(samples.collect())
    }

    /// Returns the first scrape that meets the condition.
    pub fn wait_for_metrics(
        &self,
        id: usize,
        what: &str,
        is_met: impl Fn(&Metrics) -> bool,
    ) -> Metrics {
        wait_for(what, LEADER_TIMEOUT, || Some(self.metrics(id)).filter(&is_met))
    }
}
