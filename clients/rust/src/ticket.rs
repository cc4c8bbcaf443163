//! Passes the result of a request from the client's thread to its caller.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::{Answer, Asked, Certainty, Error};

pub(crate) type Outcome = Result<Answer, Error>;

/// A write-once cell for the result of a call.
#[derive(Default)]
pub(crate) struct Slot {
    outcome: Mutex<Option<Outcome>>,
    settled: Condvar,
}

impl Slot {
    /// Blocks until the result has been written.
    pub fn wait(&self) -> Outcome {
        let mut outcome = self.outcome();
        loop {
            if let Some(outcome) = &*outcome {
                return outcome.clone();
            }
            outcome = self.settled.wait(outcome).unwrap_or_else(|poisoned| poisoned.into_inner());
        }
    }

    pub fn is_settled(&self) -> bool {
        self.outcome().is_some()
    }

    fn outcome(&self) -> MutexGuard<'_, Option<Outcome>> {
        self.outcome.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

/// The producer side of a [`Call`](crate::Call). Its holder must deliver a result.
pub(crate) struct Ticket {
    slot: Arc<Slot>,
    /// The deadline, if any.
    pub until: Option<Instant>,
    /// The timeout at the start of the request, in milliseconds.
    pub limit_ms: u128,
}

impl Ticket {
    pub fn new(timeout: Duration) -> (Self, Arc<Slot>) {
        let slot = Arc::<Slot>::default();
        (Self { slot: slot.clone(), until: Instant::now().checked_add(timeout), limit_ms: 0 }, slot)
    }

    pub fn settle(&self, outcome: Outcome) {
        let mut place = self.slot.outcome();
        if place.is_none() {
            *place = Some(outcome);
            self.slot.settled.notify_all();
        }
    }

    pub fn is_settled(&self) -> bool {
        self.slot.is_settled()
    }

    pub fn is_of(&self, slot: &Arc<Slot>) -> bool {
        Arc::ptr_eq(&self.slot, slot)
    }

    /// The time until the deadline.
    pub fn left(&self) -> Duration {
        self.until.map_or(Duration::MAX, |until| until.saturating_duration_since(Instant::now()))
    }
}

impl Drop for Ticket {
    /// Fails an unsettled call, so that no caller blocks forever if the client's thread exits.
    fn drop(&mut self) {
        if !self.is_settled() {
            let (certainty, text) = (Certainty::Unknown, "the client was closed".to_owned());
            self.settle(Err(Error { certainty, code: "closed".into(), text, asked: Asked::default() }));
        }
    }
}
