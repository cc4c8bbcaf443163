use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use crate::call::Call;
use crate::core::{Core, Setup};
use crate::credentials::ClientFile;
use crate::event::{Command, Event, View};
use crate::event_loop::Limits;
use crate::inbox::{Inbox, WatchEvent, WatchRequest};
use crate::message::{MAX_VALUE_COST, value_cost};
use crate::process::{Owner, forked};
use crate::server::Server;
use crate::ticket::Ticket;
use crate::{Answer, Asked, Certainty, Credentials, Error, FatalError, Session};

/// Options of a [`Client`]. `Duration::MAX` disables a timeout.
#[derive(Clone, Debug)]
pub struct Options {
    /// Resumes the session of an earlier client.
    pub session: Option<Session>,
    /// The request timeout, including all reconnections. Default: 10 s.
    pub timeout: Duration,
    /// The hedge delay: if a server does not respond within it, the next is tried concurrently. Default: 200
    /// ms.
    pub beside: Duration,
    /// The time for a server to respond to the handshake or a ping. Default: 2 s.
    pub greeting: Duration,
    /// The client leaves a node that responds to no pending request for this long, even if it responds to
    /// pings. Default: 3 s.
    pub silence: Duration,
    /// The maximum number of requests in flight. Default: 64.
    pub max_in_flight: usize,
    /// The client file, for a cluster with a key. The client then uses only TLS.
    pub credentials: Credentials,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            session: None,
            timeout: Duration::from_secs(10),
            beside: Duration::from_millis(200),
            greeting: Duration::from_secs(2),
            silence: Duration::from_secs(3),
            max_in_flight: 64,
            credentials: Credentials::default(),
        }
    }
}

/// A client of a cluster. It finds the leader, keeps one session across reconnections, and retries with the
/// same request number until the timeout, so that each request is executed at most once.
///
/// A clone is another handle to the same client, for use on another thread. The client closes when the last
/// handle is dropped. After a `fork`, its calls fail in the child, which must create its own client.
#[derive(Clone)]
pub struct Client {
    thread: Arc<Thread>,
    timeout: Duration,
}

/// Stops the client's thread when dropped.
struct Thread {
    events: Sender<Event>,
    owner: Owner,
}

impl Thread {
    /// If the thread has exited or is in another process, this drops the event.
    fn send(&self, event: Event) {
        if self.owner.is_current() {
            let _ = self.events.send(event);
        }
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.send(Event::End);
    }
}

impl Client {
    /// Creates a client for the given servers: comma-separated `HOST:PORT` or `PORT` items, preferably all
    /// nodes. The first request opens the connection.
    ///
    /// # Errors
    ///
    /// If a server address or the client file is invalid.
    pub fn new(servers: &str) -> Result<Self, FatalError> {
        Self::with(servers, Options::default())
    }

    /// Like [`new`](Self::new), with options.
    ///
    /// # Errors
    ///
    /// If a server address or the client file is invalid.
    pub fn with(servers: &str, options: Options) -> Result<Self, FatalError> {
        let Options { beside, greeting, silence, session, max_in_flight, .. } = options;
        let setup = Setup {
            servers: Server::read_all(servers)?,
            session,
            limits: Limits { beside, greeting, silence },
            max_in_flight,
            own: ClientFile::find(&options.credentials)?,
            cluster: String::new(),
        };
        let events =
            Core::start(setup, false).map_err(|error| FatalError(format!("cannot start a thread: {error}")))?;
        Ok(Self { thread: Arc::new(Thread { events, owner: Owner::current() }), timeout: options.timeout })
    }

    /// Returns a handle to the same client with another request timeout.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Appends a value to the log and returns the application's response.
    ///
    /// # Errors
    ///
    /// The [`Certainty`] of the error indicates whether the request was executed.
    pub fn request(&self, value: impl Into<String>) -> Result<Answer, Error> {
        self.submit(value).wait()
    }

    /// Like [`request`](Self::request), but returns immediately. Concurrent requests are numbered and, unless
    /// a failure occurs, executed in call order.
    pub fn submit(&self, value: impl Into<String>) -> Call {
        self.ask_loggable(value.into(), Command::Log)
    }

    /// Like [`request`](Self::request), for a value that changes no state. If the application handles reads,
    /// the value is not logged and waits for no disk write. The read is still linearizable: it reflects every
    /// request that completed before it.
    ///
    /// # Errors
    ///
    /// A read is retried until its timeout and never has an unknown outcome.
    pub fn read(&self, value: impl Into<String>) -> Result<Answer, Error> {
        self.ask_loggable(value.into(), Command::Read).wait()
    }

    /// Performs a follower read: the first server whose application handles reads responds, or else the
    /// leader. The response is stale by at most `age`. With zero the read is linearizable, and
    /// `Duration::MAX` accepts any state.
    ///
    /// # Errors
    ///
    /// As for [`read`](Self::read).
    pub fn read_anywhere(&self, value: impl Into<String>, age: Duration) -> Result<Answer, Error> {
        self.ask_loggable(value.into(), |value| Command::ReadAnywhere(value, age)).wait()
    }

    /// Watches a read and yields each new response until the iterator is dropped. Any node can serve a watch.
    /// The first response must arrive within the request timeout.
    pub fn watch(&self, value: impl Into<String>) -> Watch {
        self.watch_since(value, 0)
    }

    /// Like [`watch`](Self::watch), given the `entry` of an earlier response. No response reflects an older
    /// state.
    pub fn watch_since(&self, value: impl Into<String>, entry: u64) -> Watch {
        let (value, inbox) = (value.into(), Arc::<Inbox>::default());
        match why_too_large(&value) {
            Some(error) => inbox.put(Err(error)),
            None => self.send(Event::Watch(WatchRequest { value, entry, limit: self.timeout, inbox: inbox.clone() })),
        }
        Watch { inbox, client: self.clone(), has_reported_fork: false }
    }

    fn send(&self, event: Event) {
        self.thread.send(event);
    }

    /// Returns the value chosen at a log entry, without changing anything.
    ///
    /// # Errors
    ///
    /// After `not-known-chosen`, the entry may still be filled later.
    pub fn query(&self, entry: u64) -> Result<Answer, Error> {
        self.ask_again(&Asked { entry: Some(entry), ..Asked::default() })
    }

    /// Resolves an [unknown](Certainty::Unknown) outcome by retrying the request with its original id and
    /// number. If it was executed, the original response is returned. Otherwise it is executed now.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request). An error with another certainty is returned unchanged.
    pub fn outcome(&self, error: &Error) -> Result<Answer, Error> {
        if error.is_unknown() { self.ask_again(&error.asked) } else { Err(error.clone()) }
    }

    /// Like [`outcome`](Self::outcome), for an id and number that the caller has stored. The value must be
    /// the original one.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request).
    pub fn ask_again(&self, asked: &Asked) -> Result<Answer, Error> {
        self.ask(Command::Again(asked.clone())).wait()
    }

    /// The current session, which another client can resume. None before the first connection.
    pub fn session(&self) -> Option<Session> {
        self.show()?.session
    }

    /// The reason why the client has no connection, as a timeout error would report it. None while it is
    /// connected and before the first attempt has failed.
    pub fn trouble(&self) -> Option<String> {
        self.show()?.trouble.map(|trouble| trouble.to_string())
    }

    /// Closes the client for all handles. Pending requests fail with an unknown outcome if they were sent,
    /// and definitely otherwise.
    pub fn close(&self) {
        self.send(Event::Close);
    }

    fn show(&self) -> Option<View> {
        let (to, view) = channel();
        self.send(Event::Show(to));
        view.recv().ok()
    }

    fn ask(&self, command: Command) -> Call {
        if !self.thread.owner.is_current() {
            return self.refuse(error_after_fork(command));
        }
        let (ticket, slot) = Ticket::new(self.timeout);
        // If the thread has exited, dropping the ticket fails the call.
        self.send(Event::Ask(command, ticket));
        Call { slot, events: self.thread.events.clone(), owner: self.thread.owner }
    }

    fn refuse(&self, error: Error) -> Call {
        let (ticket, slot) = Ticket::new(self.timeout);
        ticket.settle(Err(error));
        Call { slot, events: channel().0, owner: Owner::current() }
    }

    /// Rejects an oversized value locally, because a node may discard its line unread.
    fn ask_loggable(&self, value: String, command: impl FnOnce(String) -> Command) -> Call {
        match why_too_large(&value) {
            Some(error) => self.refuse(error),
            None => self.ask(command(value)),
        }
    }
}

/// An iterator over the results of a watch. It ends when the client is closed or after an error. A slow
/// consumer skips to the latest result. Dropping it ends the watch.
pub struct Watch {
    inbox: Arc<Inbox>,
    /// Keeps the client's thread alive.
    client: Client,
    has_reported_fork: bool,
}

impl Iterator for Watch {
    type Item = Result<WatchEvent, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.client.thread.owner.is_current() {
            return self.inbox.take();
        }
        if self.has_reported_fork {
            return None;
        }
        self.has_reported_fork = true;
        Some(Err(forked(Certainty::Definite, Asked::default())))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.client.send(Event::Unwatch(self.inbox.clone()));
    }
}

/// A new request was not sent, while the original attempt of a retry may have been executed.
fn error_after_fork(command: Command) -> Error {
    match command {
        Command::Again(asked) if asked.entry.is_none() => forked(Certainty::Unknown, asked),
        Command::Again(asked) => forked(Certainty::Definite, asked),
        Command::Log(value) | Command::Read(value) | Command::ReadAnywhere(value, _) => {
            forked(Certainty::Definite, Asked { value, ..Asked::default() })
        }
    }
}

fn why_too_large(value: &str) -> Option<Error> {
    let cost = if 6 * value.len() > MAX_VALUE_COST { value_cost(value) } else { 0 };
    (cost > MAX_VALUE_COST).then(|| Error {
        certainty: Certainty::Definite,
        code: "value-too-large".into(),
        text: format!("the value has size {cost}, which exceeds the limit of {MAX_VALUE_COST}"),
        asked: Asked { value: value.to_owned(), ..Asked::default() },
    })
}
