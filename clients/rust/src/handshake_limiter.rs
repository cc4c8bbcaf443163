//! Limits the concurrent TLS handshakes of this process. Each costs milliseconds of CPU on both sides. If all
//! clients reconnected simultaneously after a leader failure, the delay would trigger needless hedged
//! attempts.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

/// Maximum concurrent handshakes.
const MAX_AT_ONCE: usize = 4;

struct Queue {
    /// The process whose handshakes are counted.
    pid: u32,
    busy: usize,
    waiting: VecDeque<Box<dyn FnOnce(HandshakePermit) + Send>>,
}

static QUEUE: Mutex<Queue> = Mutex::new(Queue { pid: 0, busy: 0, waiting: VecDeque::new() });

fn queue() -> MutexGuard<'static, Queue> {
    let mut queue = QUEUE.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
    let pid = std::process::id();
    if queue.pid != pid {
        // After a fork, the threads that would return their permits do not exist.
        *queue = Queue { pid, busy: 0, waiting: VecDeque::new() };
    }
    queue
}

/// Permission to start a handshake. Dropping it passes it to the next waiting client.
pub(crate) struct HandshakePermit {
    counts: bool,
}

impl HandshakePermit {
    /// A permit that does not count against the limit, for a connection without TLS.
    pub fn free() -> Self {
        Self { counts: false }
    }

    /// Returns a permit if one is free. Otherwise `deliver` receives one later.
    pub fn take(deliver: impl FnOnce(Self) + Send + 'static) -> Option<Self> {
        let mut queue = queue();
        if queue.busy == MAX_AT_ONCE {
            queue.waiting.push_back(Box::new(deliver));
            return None;
        }
        queue.busy += 1;
        Some(Self { counts: true })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        if !self.counts {
            return;
        }
        let next = queue().waiting.pop_front();
        match next {
            Some(deliver) => deliver(Self { counts: true }),
            None => queue().busy -= 1,
        }
    }
}
