//! The parameters of a run's clients.

use crate::sim::base::{Micros, PerTenThousand, Random};

/// How clients behave.
#[derive(Clone, Debug)]
pub struct ClientProfile {
    /// The number of clients.
    pub count: usize,
    /// The maximum number of requests in flight on a connection.
    pub pipeline_max: usize,
    /// The maximum think time between two actions of a client.
    pub think_max: Micros,
    /// The client timeout: how long a client waits for a reply before it reconnects.
    pub patience: Micros,
    /// The probability that an idle client switches servers. The new server must reflect everything
    /// that the old one acknowledged.
    pub hop: PerTenThousand,
    /// The probability that a client disconnects soon after it has sent requests.
    pub hang_up: PerTenThousand,
    /// The number of keys that the clients share.
    pub keys: u64,
    /// The maximum size of a value.
    pub value_bytes_max: usize,
    /// The share of reads among the plain requests.
    pub reads: PerTenThousand,
    /// The share of stateful requests: expiry, transactions, ONCE and stale reads.
    pub beyond_plain: PerTenThousand,
}

impl ClientProfile {
    /// How long a client waits for a reply.
    pub(crate) fn timeout(&self) -> Micros {
        self.patience
    }

    /// `faulty` clients switch servers and disconnect at random.
    pub(crate) fn draw(random: &mut Random, faulty: bool) -> ClientProfile {
        ClientProfile {
            count: random.position(6) + 1,
            pipeline_max: random.pick(&[1, 1, 3, 8]),
            think_max: random.pick(&[1_000, 10_000, 50_000]),
            patience: random.pick(&[500_000, 1_000_000, 5_000_000]),
            hop: if faulty { random.pick(&[0, 1_000, 5_000]) } else { 0 },
            hang_up: if faulty { random.pick(&[0, 50, 500]) } else { 0 },
            keys: random.between(1, 6),
            value_bytes_max: random.pick(&[8, 60, 400]),
            reads: random.pick(&[1_000, 4_000, 8_000]),
            beyond_plain: 0,
        }
    }
}
