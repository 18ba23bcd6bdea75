//! Decides whether a client has received the reply to its pop.
//!
//! The protocol has no acknowledgement, and a successful write proves nothing. Even a reply that
//! the client's host has acknowledged over TCP may be unread, or be dropped again: Celery drops a
//! job if the server fails before the worker has recorded the job there. So the client itself must
//! show that it has the reply, by another request, by a close, or by silence.
//!
//! By default, a client that can have the reply has it, as Redis assumes too. With
//! `redeliver_pops = true` the rule is *strict*: in doubt, the client does not have it.

/// What is known about a reply that has been written to its socket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence {
    pub(super) progress: Progress,
    /// A request has arrived that the client may have sent after it had read the reply.
    pub(super) has_later_request: bool,
    pub(super) link: Link,
    /// The connection was closed while the server could not execute writes.
    pub(super) was_closed_in_outage: bool,
    pub(super) is_strict: bool,
}

/// How far the reply had come when TCP was last asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Sent,
    /// Its acknowledgement is overdue.
    Stalled,
    /// The client's host has not answered, so TCP has tried again.
    Retransmitted,
    Acknowledged,
    /// It was acknowledged a while ago, and the server has been executing writes since.
    AcknowledgedLongAgo,
}

/// The state of the TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Open,
    /// Both sides have closed it without an error, so every byte was acknowledged.
    Closed,
    /// The client has reset it, and may or may not have read the reply before.
    Reset,
    /// It has timed out or failed in another way, or the client had left before the reply.
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Received,
    DeliverAgain,
    /// Deliver again, but count it: some clients end every connection with a reset. See
    /// [`resets`](super::resets).
    DeliverAgainAfterReset,
}

/// `None` while it is too early to say.
pub(super) fn decide(evidence: Evidence) -> Option<Verdict> {
    let Evidence { progress, has_later_request, link, was_closed_in_outage, is_strict } = evidence;
    let is_request_a_receipt = match progress {
        Progress::Acknowledged | Progress::AcknowledgedLongAgo => true,
        // TCP cannot be asked about a connection that ends right behind the request.
        Progress::Sent => link != Link::Open,
        Progress::Stalled | Progress::Retransmitted => false,
    };
    match link {
        _ if has_later_request && is_request_a_receipt => Some(Verdict::Received),
        // The client may have closed after an error, and dropped its job.
        _ if was_closed_in_outage => Some(Verdict::DeliverAgain),
        Link::Open => (progress == Progress::AcknowledgedLongAgo).then_some(Verdict::Received),
        Link::Closed => Some(Verdict::Received),
        // A host that is back after an outage answers with a reset if the client has given up.
        Link::Reset if progress == Progress::Retransmitted => Some(Verdict::DeliverAgain),
        Link::Reset if is_strict => Some(Verdict::DeliverAgainAfterReset),
        Link::Failed if is_strict => Some(Verdict::DeliverAgain),
        // Even a reader that was stalled at the last check may have read everything since.
        Link::Reset => Some(Verdict::Received),
        Link::Failed => Some(match progress {
            Progress::Acknowledged | Progress::AcknowledgedLongAgo => Verdict::Received,
            Progress::Sent | Progress::Stalled | Progress::Retransmitted => Verdict::DeliverAgain,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::Progress::{Acknowledged, AcknowledgedLongAgo, Retransmitted, Sent, Stalled};
    use super::Verdict::{DeliverAgain, DeliverAgainAfterReset, Received};
    use super::*;

    fn without_request(progress: Progress, link: Link) -> Evidence {
        Evidence {
            progress,
            link,
            has_later_request: false,
            was_closed_in_outage: false,
            is_strict: true,
        }
    }

    fn with_request(progress: Progress, link: Link) -> Evidence {
        Evidence { has_later_request: true, ..without_request(progress, link) }
    }

    #[test]
    fn by_default_an_element_returns_only_if_its_client_cannot_have_it() {
        let verdicts = |link| {
            [Sent, Stalled, Acknowledged]
                .map(|it| decide(Evidence { is_strict: false, ..without_request(it, link) }))
        };
        assert_eq!(verdicts(Link::Reset), [Some(Received); 3]);
        assert_eq!(verdicts(Link::Failed), [DeliverAgain, DeliverAgain, Received].map(Some));
    }

    #[test]
    fn under_the_strict_rule_a_reset_or_a_failure_is_never_a_receipt() {
        for progress in [Sent, Stalled, Acknowledged, AcknowledgedLongAgo] {
            let verdict = |link| decide(without_request(progress, link));
            assert_eq!(verdict(Link::Reset), Some(DeliverAgainAfterReset));
            assert_eq!(verdict(Link::Failed), Some(DeliverAgain));
        }
    }

    #[test]
    fn a_reset_that_follows_retransmissions_is_no_receipt_and_is_not_counted() {
        for is_strict in [false, true] {
            let evidence = Evidence { is_strict, ..with_request(Retransmitted, Link::Reset) };
            assert_eq!(decide(evidence), Some(DeliverAgain));
        }
    }

    #[test]
    fn a_later_request_is_a_receipt_however_the_connection_ends() {
        for link in [Link::Closed, Link::Reset, Link::Failed] {
            for progress in [Sent, Acknowledged] {
                let evidence = with_request(progress, link);
                assert_eq!(decide(evidence), Some(Received));
                let in_outage = Evidence { was_closed_in_outage: true, ..evidence };
                assert_eq!(decide(in_outage), Some(Received));
            }
        }
        assert_eq!(decide(with_request(Acknowledged, Link::Open)), Some(Received));
    }

    #[test]
    fn a_request_is_no_receipt_for_a_reply_that_has_not_arrived() {
        assert_eq!(decide(with_request(Sent, Link::Open)), None);
        assert_eq!(decide(with_request(Stalled, Link::Open)), None);
        assert_eq!(decide(with_request(Stalled, Link::Reset)), Some(DeliverAgainAfterReset));
    }

    #[test]
    fn an_orderly_close_is_a_receipt_except_in_an_outage() {
        let closed = without_request(Sent, Link::Closed);
        assert_eq!(decide(closed), Some(Received));
        assert_eq!(decide(Evidence { was_closed_in_outage: true, ..closed }), Some(DeliverAgain));
    }

    #[test]
    fn silence_is_a_receipt_only_long_after_the_acknowledgement() {
        let verdicts = [Sent, Stalled, Acknowledged, AcknowledgedLongAgo]
            .map(|progress| decide(without_request(progress, Link::Open)));
        assert_eq!(verdicts, [None, None, None, Some(Received)]);
    }
}
