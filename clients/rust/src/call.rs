use std::sync::Arc;
use std::sync::mpsc::Sender;

use crate::event::Event;
use crate::ticket::{Outcome, Slot};

/// A submitted request whose response may still be pending. Dropping it does not cancel the request.
pub struct Call {
    pub(crate) slot: Arc<Slot>,
    pub(crate) events: Sender<Event>,
}

impl Call {
    /// Blocks until the request has completed.
    pub fn wait(self) -> Outcome {
        self.slot.wait()
    }

    /// Whether [`wait`](Self::wait) would return immediately.
    pub fn is_done(&self) -> bool {
        self.slot.is_settled()
    }

    /// Cancels the request from any thread, with the code `cancelled`. If it was sent, it may have been
    /// executed.
    pub fn cancel(&self) {
        let _ = self.events.send(Event::GiveUp(self.slot.clone()));
    }
}
