//! Watches: reads whose response is sent again whenever it changes (clients/README.md, "Watches").

use std::sync::Arc;
use std::time::Duration;

use crate::credentials::advise;
use crate::error::{NOT_ALLOWED, Problem, UNREACHABLE};
use crate::event_loop::{Alarm, AlarmId, EventLoop, backoff};
use crate::inbox::{Inbox, WatchEvent, WatchRequest};
use crate::leader_finder::redirect_of;
use crate::message::{Line, Received, kind, ping};
use crate::server::Server;
use crate::{Asked, Certainty, Error};

/// A node is pinged after this much idle time.
const QUIET: Duration = Duration::from_secs(15);

/// The action to take when the timer fires.
#[derive(Clone, Copy)]
enum Next {
    Connect,
    /// Ping the node.
    Ping,
    /// Fail over to another server.
    Leave,
}

/// A running watch with its own connection. It fails over to another server and never returns an older state.
struct WatchStream {
    id: u64,
    value: String,
    /// The log position of the last result.
    entry: u64,
    last: Option<String>,
    inbox: Arc<Inbox>,
    limit: Duration,
    deadline: Option<AlarmId>,
    timer: Option<AlarmId>,
    next: Next,
    connection: Option<(u64, Server)>,
    turn: usize,
    attempts: usize,
    /// The target of the last redirect.
    named: Option<Server>,
    /// The failure of each server since the last result.
    failures: Vec<(Server, Problem)>,
}

/// The open watches of a client.
pub(crate) struct Watches {
    servers: Vec<Server>,
    all: Vec<WatchStream>,
}

impl Watches {
    pub fn new(servers: Vec<Server>) -> Self {
        Self { servers, all: Vec::new() }
    }

    pub fn add(&mut self, WatchRequest { value, entry, limit, inbox }: WatchRequest, event_loop: &mut EventLoop) {
        let id = event_loop.next_number();
        let deadline = event_loop.after(limit, Alarm::WatchLate(id));
        let mut watched = WatchStream {
            id,
            value,
            entry,
            last: None,
            inbox,
            limit,
            deadline,
            timer: None,
            next: Next::Connect,
            connection: None,
            turn: 0,
            attempts: 0,
            named: None,
            failures: Vec::new(),
        };
        watched.connect(&self.servers, event_loop);
        self.all.push(watched);
    }

    /// Ends a watch whose consumer was dropped.
    pub fn remove(&mut self, inbox: &Arc<Inbox>, event_loop: &mut EventLoop) {
        if let Some(at) = self.all.iter().position(|one| Arc::ptr_eq(&one.inbox, inbox)) {
            self.all.swap_remove(at).end(event_loop);
        }
    }

    pub fn close(&mut self, event_loop: &mut EventLoop) {
        self.all.drain(..).for_each(|mut watched| watched.end(event_loop));
    }

    /// Whether `link` is the connection of a watch.
    pub fn owns(&self, link: u64) -> bool {
        self.all.iter().any(|one| one.is_at(link))
    }

    pub fn take(&mut self, link: u64, message: &Received, event_loop: &mut EventLoop) {
        if let Some(at) = self.all.iter().position(|one| one.is_at(link)) {
            let failure = self.all[at].take(message, &self.servers, event_loop);
            self.judge(at, failure, event_loop);
        }
    }

    pub fn closed(&mut self, link: u64, reason: &str, event_loop: &mut EventLoop) {
        if let Some(watched) = self.all.iter_mut().find(|one| one.is_at(link)) {
            watched.leave(Problem::unreachable(reason), &self.servers, event_loop);
        }
    }

    /// Handles the timer of a watch.
    pub fn fire(&mut self, id: u64, event_loop: &mut EventLoop) {
        if let Some(watched) = self.all.iter_mut().find(|one| one.id == id) {
            watched.fire(&self.servers, event_loop);
        }
    }

    /// Handles the timeout for the first result.
    pub fn expire(&mut self, id: u64, event_loop: &mut EventLoop) {
        if let Some(at) = self.all.iter().position(|one| one.id == id) {
            let Problem { code, text } = self.all[at].reason();
            let limit_ms = self.all[at].limit.as_millis();
            self.judge(at, Some(Problem::new(&code, format!("{text} (timed out after {limit_ms} ms)"))), event_loop);
        }
    }

    /// Ends the watch if it has failed.
    fn judge(&mut self, at: usize, failure: Option<Problem>, event_loop: &mut EventLoop) {
        let Some(Problem { code, text }) = failure else { return };
        let mut watched = self.all.swap_remove(at);
        let asked = Asked { value: watched.value.clone(), ..Asked::default() };
        watched.inbox.put(Err(Error { certainty: Certainty::Definite, code, text, asked }));
        watched.end(event_loop);
    }
}

impl WatchStream {
    fn is_at(&self, link: u64) -> bool {
        self.connection.as_ref().is_some_and(|(own, _)| *own == link)
    }

    fn end(&mut self, event_loop: &mut EventLoop) {
        event_loop.cancel(&mut self.deadline);
        self.disconnect(event_loop);
        self.inbox.end();
    }

    fn disconnect(&mut self, event_loop: &mut EventLoop) {
        event_loop.cancel(&mut self.timer);
        if let Some((link, _)) = self.connection.take() {
            event_loop.drop_link(link);
        }
    }

    fn wait(&mut self, time: Duration, next: Next, event_loop: &mut EventLoop) {
        event_loop.cancel(&mut self.timer);
        self.next = next;
        self.timer = event_loop.after(time, Alarm::Watch(self.id));
    }

    fn fire(&mut self, servers: &[Server], event_loop: &mut EventLoop) {
        match self.next {
            Next::Connect => self.connect(servers, event_loop),
            Next::Ping => self.question(event_loop),
            Next::Leave => {
                let text = format!("no response for {} ms", event_loop.limits.greeting.as_millis());
                self.leave(Problem::unreachable(text), servers, event_loop);
            }
        }
    }

    fn connect(&mut self, servers: &[Server], event_loop: &mut EventLoop) {
        let server = self.named.take().unwrap_or_else(|| {
            let all = event_loop.with_alternates(servers);
            self.turn += 1;
            all[(self.turn - 1) % all.len()].clone()
        });
        self.attempts += 1;
        let cluster = event_loop.cluster.clone();
        self.connection = Some((event_loop.connect(&server), server));
        self.ask(&cluster, event_loop);
        self.question(event_loop);
    }

    /// `cluster` is set only for the first message of a connection.
    fn ask(&mut self, cluster: &str, event_loop: &mut EventLoop) {
        let fill = |line: Line| line.number("no", 1).text("value", &self.value).number("entry", self.entry);
        let line = Line::new(kind::CLIENT_REQUEST).request(fill).truth("read", true).truth("watch", true);
        if let Some((link, _)) = self.connection {
            event_loop.send(link, line.text("cluster", cluster));
        }
    }

    /// Starts the timeout for the node's next message.
    fn question(&mut self, event_loop: &mut EventLoop) {
        if let Some((link, _)) = self.connection {
            event_loop.send(link, ping());
        }
        self.wait(event_loop.limits.greeting, Next::Leave, event_loop);
    }

    /// Returns the error if the watch has failed.
    fn take(&mut self, message: &Received, servers: &[Server], event_loop: &mut EventLoop) -> Option<Problem> {
        // Schedules a ping for when the connection has been idle.
        self.wait(QUIET, Next::Ping, event_loop);
        if message.is_pong() {
            return None;
        }
        match message.kind {
            kind::CLIENT_RESPONSE if message.read && !message.watch => {
                return Some(Problem::new("malformed", "the node does not support watches; upgrade it"));
            }
            kind::CLIENT_RESPONSE if message.read => {
                self.attempts = 0;
                self.failures.clear();
                self.tell(message, event_loop);
            }
            kind::CLIENT_REDIRECT => {
                self.named = redirect_of(message).ok();
                let why = Problem::new("no-leader", "the node has no application that serves reads");
                self.leave(why, servers, event_loop);
            }
            kind::ERROR => {
                let why = advise(Problem::read(&message.error), event_loop.own.as_deref());
                return self.refused(why, servers, event_loop);
            }
            _ => (),
        }
        None
    }

    fn tell(&mut self, message: &Received, event_loop: &mut EventLoop) {
        if message.entry < self.entry || self.last.as_ref() == Some(&message.value) {
            return;
        }
        event_loop.cancel(&mut self.deadline);
        self.entry = message.entry;
        self.last = Some(message.value.clone());
        self.inbox.put(Ok(WatchEvent { value: message.value.clone(), entry: message.entry }));
    }

    fn refused(&mut self, why: Problem, servers: &[Server], event_loop: &mut EventLoop) -> Option<Problem> {
        // If an application handled reads before, it is restarting.
        let has_no_reads = why.code == "not-connected" && self.last.is_none();
        // The client has seen an entry that this log lacks: the cluster was replaced or restored from an
        // older backup.
        let is_other_log = why.code == "not-known-chosen";
        let is_refused = matches!(&*why.code, "malformed" | "line-too-long" | "value-too-large" | "answer-too-large");
        if has_no_reads || is_other_log || is_refused {
            return Some(why);
        }
        self.leave(why, servers, event_loop);
        let is_closed = |server| self.failures.iter().any(|(known, why)| known == server && why.code == NOT_ALLOWED);
        servers.iter().all(is_closed).then(|| self.reason())
    }

    fn reason(&self) -> Problem {
        let code = self.failures.iter().map(|(_, why)| &*why.code).find(|&code| code != UNREACHABLE);
        let texts: Vec<String> = self.failures.iter().map(|(server, why)| format!("{server}: {}", why.text)).collect();
        let text = if texts.is_empty() { "no server responded".to_owned() } else { texts.join("; ") };
        Problem::new(code.unwrap_or(UNREACHABLE), text)
    }

    /// Fails over to the next server, with a backoff once all servers have failed.
    fn leave(&mut self, why: Problem, servers: &[Server], event_loop: &mut EventLoop) {
        if let Some((_, server)) = &self.connection {
            self.failures.retain(|(known, _)| known != server);
            self.failures.push((server.clone(), why));
        }
        self.disconnect(event_loop);
        let pause = self.attempts.checked_sub(servers.len() + 1).map_or(Duration::ZERO, backoff);
        self.wait(pause, Next::Connect, event_loop);
    }
}
