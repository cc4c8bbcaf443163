//! Limits the load of a client that is given too many requests (clients/README.md, "Overload").

use std::time::{Duration, Instant};

use crate::ticket::Ticket;

/// The work in flight on a connection. It exceeds the second of work that the leader proposes at once.
const MAX_WORK: Duration = Duration::from_secs(2);
/// Enough requests to keep the slowest application busy.
const MIN_WINDOW: usize = 4;
/// A new sample has the weight 1/`SMOOTHING` in the moving average.
const SMOOTHING: u32 = 8;

/// Keeps a client useful when it is given more requests than the cluster can execute. Without it, each request
/// would be sent just before its timeout, and executed after it.
#[derive(Default)]
pub(crate) struct Throttle {
    /// The moving average of the time between responses while requests are in flight.
    interval: Duration,
    /// The start of the current interval. `None` while no request is in flight.
    since: Option<Instant>,
    /// Requests that timed out in flight, and that the node may still have queued.
    abandoned: usize,
    /// The last timeout that was missed because of overload, unless the queue has been empty since.
    missed_timeout_ms: Option<u128>,
}

impl Throttle {
    /// Whether this many requests are all the work that should be in flight.
    pub fn is_full(&self, requests: usize) -> bool {
        requests >= MIN_WINDOW && self.interval.mul_f64(requests as f64) >= MAX_WORK
    }

    /// Whether new requests would wait too long behind abandoned ones on this connection.
    pub fn has_abandoned_backlog(&self) -> bool {
        self.is_full(self.abandoned)
    }

    /// Whether a queued call should fail instead of being sent.
    pub fn should_shed(&self, ticket: &Ticket) -> bool {
        self.missed_timeout_ms.is_some_and(|missed_ms| ticket.left().as_millis() < ticket.limit_ms.min(missed_ms) / 2)
    }

    /// Records whether any request is in flight.
    pub fn set_busy(&mut self, is_busy: bool) {
        self.since = is_busy.then(|| self.since.unwrap_or_else(Instant::now));
    }

    /// Records a response. A late one shows the pace too, and under overload there may be no other.
    pub fn responded(&mut self, is_late: bool) {
        let now = Instant::now();
        if let Some(since) = self.since {
            self.interval = (self.interval * (SMOOTHING - 1) + (now - since)) / SMOOTHING;
            self.since = Some(now);
        }
        self.abandoned = if is_late { self.abandoned.saturating_sub(1) } else { 0 };
    }

    /// Records a timeout. It shows overload only if the `queued` requests are much work, because the queue
    /// that an outage leaves may still drain in time.
    pub fn timed_out(&mut self, timeout_ms: u128, was_in_flight: bool, queued: usize) {
        if self.interval.mul_f64(queued as f64).as_millis() >= timeout_ms / 2 {
            self.missed_timeout_ms = Some(timeout_ms);
        }
        if was_in_flight {
            self.abandoned += 1;
        }
    }

    pub fn queue_emptied(&mut self) {
        self.missed_timeout_ms = None;
    }

    pub fn disconnected(&mut self) {
        self.since = None;
        self.abandoned = 0;
    }
}
