use std::sync::Arc;
use std::sync::mpsc::Sender;

use crate::event::Event;
use crate::process::{Owner, forked};
use crate::ticket::{Outcome, Slot};
use crate::{Asked, Certainty};

/// A submitted request whose response may still be pending. Dropping it does not cancel the request.
pub struct Call {
    pub(crate) slot: Arc<Slot>,
    pub(crate) events: Sender<Event>,
    pub(crate) owner: Owner,
}

impl Call {
    /// Blocks until the request has completed. In a forked child it fails, because the response goes to the
    /// parent.
    pub fn wait(self) -> Outcome {
        if self.owner.is_current() { self.slot.wait() } else { Err(forked(Certainty::Unknown, Asked::default())) }
    }

    /// Whether [`wait`](Self::wait) would return immediately.
    pub fn is_done(&self) -> bool {
        !self.owner.is_current() || self.slot.is_settled()
    }

    /// Cancels the request from any thread, with the code `cancelled`. If it was sent, it may have been
    /// executed.
    pub fn cancel(&self) {
        if self.owner.is_current() {
            let _ = self.events.send(Event::GiveUp(self.slot.clone()));
        }
    }
}
