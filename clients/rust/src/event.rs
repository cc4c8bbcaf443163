//! The messages that callers and I/O threads send to a client's thread.

use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use crate::error::Problem;
use crate::handshake_limiter::HandshakePermit;
use crate::inbox::{Inbox, WatchRequest};
use crate::ticket::{Slot, Ticket};
use crate::{Asked, Session};

/// A caller's command.
pub(crate) enum Command {
    Log(String),
    Read(String),
    /// A follower read with the allowed staleness.
    ReadAnywhere(String, Duration),
    /// A query, or the retry of a request with an unknown outcome.
    Again(Asked),
}

/// Input to the client's thread.
pub(crate) enum Event {
    Ask(Command, Ticket),
    GiveUp(Arc<Slot>),
    Watch(WatchRequest),
    Unwatch(Arc<Inbox>),
    /// A line received on a connection.
    Line(u64, String),
    Closed(u64, String),
    /// A handshake permit has become available.
    HandshakePermit(HandshakePermit),
    /// A request for the current state.
    Show(Sender<View>),
    Close,
    /// The last handle was dropped.
    End,
}

/// The observable state of a client.
pub(crate) struct View {
    pub session: Option<Session>,
    pub trouble: Option<Problem>,
}
