use std::sync::mpsc::Sender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::core::Event;
use crate::{Answer, Asked, Certainty, Error};

type Outcome = Result<Answer, Error>;

/// A submitted request whose response may still be pending. Dropping it does not cancel the request.
pub struct Call {
    pub(crate) slot: Arc<Slot>,
    pub(crate) events: Sender<Event>,
}

impl Call {
    /// Blocks until the request has completed.
    pub fn wait(self) -> Outcome {
        let mut outcome = self.slot.outcome();
        loop {
            if let Some(outcome) = &*outcome {
                return outcome.clone();
            }
            outcome = self.slot.settled.wait(outcome).unwrap_or_else(|poisoned| poisoned.into_inner());
        }
    }

    /// Whether [`wait`](Self::wait) would return immediately.
    pub fn is_done(&self) -> bool {
        self.slot.outcome().is_some()
    }

    /// Cancels the request from any thread, with the code `cancelled`. If it was sent, it may have been
    /// executed.
    pub fn cancel(&self) {
        let _ = self.events.send(Event::GiveUp(self.slot.clone()));
    }
}

/// A write-once cell for the result of a call.
#[derive(Default)]
pub(crate) struct Slot {
    outcome: Mutex<Option<Outcome>>,
    settled: Condvar,
}

impl Slot {
    fn outcome(&self) -> MutexGuard<'_, Option<Outcome>> {
        self.outcome.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

/// The producer side of a [`Call`]. Its holder must deliver a result.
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
        self.slot.outcome().is_some()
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
