//! Passes the results of a watch from the client's thread to its consumer.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use crate::Error;

/// One result of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchEvent {
    /// The application's response.
    pub value: String,
    /// The result reflects all log entries below this one.
    pub entry: u64,
}

/// The parameters of a new watch.
pub(crate) struct WatchRequest {
    pub value: String,
    pub entry: u64,
    /// The timeout for the first response.
    pub limit: Duration,
    pub inbox: Arc<Inbox>,
}

/// Holds the latest result for the consumer.
#[derive(Default)]
pub(crate) struct Inbox {
    place: Mutex<Place>,
    changed: Condvar,
}

#[derive(Default)]
struct Place {
    newest: Option<Result<WatchEvent, Error>>,
    is_over: bool,
}

impl Inbox {
    fn place(&self) -> MutexGuard<'_, Place> {
        self.place.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Blocks until there is a result, or the watch has ended.
    pub fn take(&self) -> Option<Result<WatchEvent, Error>> {
        let mut place = self.place();
        loop {
            if let Some(news) = place.newest.take() {
                return Some(news);
            }
            if place.is_over {
                return None;
            }
            place = self.changed.wait(place).unwrap_or_else(|poisoned| poisoned.into_inner());
        }
    }

    pub fn put(&self, news: Result<WatchEvent, Error>) {
        let mut place = self.place();
        place.is_over |= news.is_err();
        place.newest = Some(news);
        self.changed.notify_all();
    }

    pub fn end(&self) {
        self.place().is_over = true;
        self.changed.notify_all();
    }
}
