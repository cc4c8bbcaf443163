//! Detects that a client was copied by `fork`. The child has no copy of the client's thread, so a call would
//! never complete there.

use crate::{Asked, Certainty, Error};

/// The process that created a client.
#[derive(Clone, Copy)]
pub(crate) struct Owner(u32);

impl Owner {
    pub fn current() -> Self {
        Self(std::process::id())
    }

    pub fn is_current(self) -> bool {
        self.0 == std::process::id()
    }
}

/// The error of a call on a client of another process.
pub(crate) fn forked(certainty: Certainty, asked: Asked) -> Error {
    let text = "the client belongs to the process that created it; create a new client after fork".to_owned();
    Error { certainty, code: "closed".into(), text, asked }
}
