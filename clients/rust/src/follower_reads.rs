use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::{NOT_ALLOWED, Problem};
use crate::event_loop::{Alarm, AlarmId, EventLoop, backoff};
use crate::leader_finder::redirect_of;
use crate::message::{Line, MAX_NUMBER, Received, kind};
use crate::server::Server;
use crate::ticket::{Slot, Ticket};
use crate::{Answer, Asked, Certainty, Error};

/// Maximum reads in flight: half of a node's limit per connection.
const MAX_READS_IN_FLIGHT: usize = 64;
/// How long a failed server is skipped.
const FAILED_PAUSE: Duration = Duration::from_secs(5);

/// A follower read that awaits its response.
pub(crate) struct PendingRead {
    no: u64,
    pub value: String,
    age: Duration,
    pub ticket: Ticket,
    alarm: Option<AlarmId>,
    /// The number of rounds in which every server has failed.
    rounds: usize,
}

/// Sends reads to the first working server over a connection without a session. Methods return the reads that
/// got no response in time. The caller sends these to the leader or, without a session, passes them to
/// `ask_again`.
pub(crate) struct FollowerReads {
    servers: Vec<Server>,
    connection: Option<(u64, Server)>,
    last_no: u64,
    /// In submission order.
    sent: Vec<PendingRead>,
    waiting: Vec<PendingRead>,
    resting: Vec<PendingRead>,
    /// The time until which each failed server is skipped.
    paused: HashMap<Server, Instant>,
    /// The most recent error from a server, or else a timeout.
    refusal: Option<Problem>,
    /// The target of the last redirect, for a client that cannot open a session.
    leader: Option<Server>,
    /// Whether the client cannot open a session.
    is_alone: bool,
}

impl FollowerReads {
    pub fn new(servers: Vec<Server>, is_alone: bool) -> Self {
        Self {
            servers,
            connection: None,
            last_no: 0,
            sent: Vec::new(),
            waiting: Vec::new(),
            resting: Vec::new(),
            paused: HashMap::new(),
            refusal: None,
            leader: None,
            is_alone,
        }
    }

    #[must_use]
    pub fn read(
        &mut self,
        value: String,
        age: Duration,
        ticket: Ticket,
        event_loop: &mut EventLoop,
    ) -> Vec<PendingRead> {
        self.refusal = None;
        self.ask(PendingRead { no: 0, value, age, ticket, alarm: None, rounds: 0 }, event_loop)
    }

    fn ask(&mut self, mut wanted: PendingRead, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        self.last_no += 1;
        wanted.no = self.last_no;
        let wait =
            if self.is_alone { wanted.ticket.left().min(event_loop.limits.greeting) } else { event_loop.limits.beside };
        wanted.alarm = event_loop.after(wait, Alarm::ReadLate(wanted.no));
        self.waiting.push(wanted);
        self.pump(event_loop)
    }

    /// Whether `link` is the connection for follower reads.
    pub fn owns(&self, link: u64) -> bool {
        self.connection.as_ref().is_some_and(|(own, _)| *own == link)
    }

    fn pump(&mut self, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        while !self.waiting.is_empty() && self.sent.len() < MAX_READS_IN_FLIGHT {
            let mut cluster = String::new();
            if self.connection.is_none() {
                let Some(server) = self.choose(event_loop) else { return self.leave(event_loop) };
                cluster.clone_from(&event_loop.cluster);
                self.connection = Some((event_loop.connect(&server), server));
            }
            let next = self.waiting.remove(0);
            let fill = |line: Line| line.number("no", next.no).text("value", &next.value);
            let age_ms = u64::try_from(next.age.as_millis()).unwrap_or(MAX_NUMBER).min(MAX_NUMBER);
            let line = Line::new(kind::CLIENT_REQUEST).request(fill).truth("read", true).number("age_ms", age_ms);
            if let Some((link, _)) = self.connection {
                event_loop.send(link, line.text("cluster", &cluster));
            }
            self.sent.push(next);
        }
        Vec::new()
    }

    /// Returns the first server that has not failed recently.
    fn choose(&self, event_loop: &EventLoop) -> Option<Server> {
        let now = Instant::now();
        let is_free = |server: &Server| self.paused.get(server).is_none_or(|&until| until <= now);
        let named: Vec<Server> = self.servers.iter().chain(&self.leader).cloned().collect();
        event_loop.with_alternates(&named).into_iter().find(is_free)
    }

    #[must_use]
    pub fn take(&mut self, message: Received, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        if message.kind == kind::CLIENT_REDIRECT && self.is_alone {
            self.leader = redirect_of(&message).ok();
        }
        // Any other message means that this server cannot serve reads.
        if message.kind != kind::CLIENT_RESPONSE || !message.read {
            let why = Problem::read(&message.error);
            return self.fail(
                if why.code.is_empty() { Problem::unreachable("the node does not serve reads") } else { why },
                event_loop,
            );
        }
        let Some(at) = self.sent.iter().position(|wanted| wanted.no == message.no) else { return Vec::new() };
        let mut wanted = self.sent.remove(at);
        event_loop.cancel(&mut wanted.alarm);
        wanted.ticket.settle(Ok(Answer { value: message.value, entry: message.entry, id: 0, no: message.no }));
        self.pump(event_loop)
    }

    /// Handles a read timeout. The server counts as failed only if this is the oldest read in flight.
    #[must_use]
    pub fn expire(&mut self, no: u64, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        if self.sent.first().is_some_and(|oldest| oldest.no == no) {
            return match self.refusal {
                None => self.fail(Problem::unreachable("no response"), event_loop),
                Some(_) => self.pause(event_loop),
            };
        }
        let mut late = Vec::new();
        for reads in [&mut self.sent, &mut self.waiting] {
            let (gone, kept): (Vec<_>, Vec<_>) = reads.drain(..).partition(|wanted| wanted.no == no);
            *reads = kept;
            late.extend(gone);
        }
        late
    }

    /// Records a failure. The server is not skipped if it only closed an idle connection.
    #[must_use]
    pub fn fail(&mut self, why: Problem, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        if let Some((_, server)) = &self.connection {
            self.refusal = Some(Problem::new(&why.code, format!("{server}: {}", why.text)));
        }
        self.pause(event_loop)
    }

    fn pause(&mut self, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        if let Some((_, server)) = &self.connection
            && let (false, Some(until)) = (self.sent.is_empty(), Instant::now().checked_add(FAILED_PAUSE))
        {
            self.paused.insert(server.clone(), until);
        }
        self.leave(event_loop)
    }

    /// Drops the connection and returns all pending reads.
    #[must_use]
    pub fn leave(&mut self, event_loop: &mut EventLoop) -> Vec<PendingRead> {
        if let Some((link, _)) = self.connection.take() {
            event_loop.drop_link(link);
        }
        let mut left: Vec<PendingRead> = self.sent.drain(..).chain(self.waiting.drain(..)).collect();
        left.iter_mut().for_each(|wanted| event_loop.cancel(&mut wanted.alarm));
        left
    }

    /// Reads without a session: tries the servers in turn until one responds or the timeout expires.
    pub fn ask_again(&mut self, left: Vec<PendingRead>, event_loop: &mut EventLoop) {
        let mut left = VecDeque::from(left);
        while let Some(mut wanted) = left.pop_front() {
            if wanted.ticket.is_settled() {
                continue;
            }
            let is_barred = wanted.rounds > 0 && self.refusal.as_ref().is_some_and(|why| why.code == NOT_ALLOWED);
            if wanted.ticket.left().is_zero() || is_barred {
                let no_response = || Problem::unreachable("no server responded");
                reject(wanted, &self.refusal.clone().unwrap_or_else(no_response));
            } else if self.choose(event_loop).is_some() {
                left.extend(self.ask(wanted, event_loop));
            } else {
                // Every server has failed.
                self.paused.clear();
                wanted.no = event_loop.next_number();
                wanted.alarm = event_loop.after(backoff(wanted.rounds), Alarm::ReadAgain(wanted.no));
                wanted.rounds += 1;
                self.resting.push(wanted);
            }
        }
    }

    /// Retries a read after its backoff.
    pub fn rested(&mut self, no: u64, event_loop: &mut EventLoop) {
        if let Some(at) = self.resting.iter().position(|wanted| wanted.no == no) {
            let wanted = self.resting.remove(at);
            self.ask_again(vec![wanted], event_loop);
        }
    }

    /// Cancels a read. A late response is ignored.
    pub fn give_up(&mut self, slot: &Arc<Slot>, why: &Problem) {
        let mut all = self.sent.iter().chain(&self.waiting).chain(&self.resting);
        if let Some(wanted) = all.find(|wanted| wanted.ticket.is_of(slot)) {
            wanted.ticket.settle(Err(error(wanted.value.clone(), why)));
        }
    }

    /// Fails all reads because the client is closed.
    pub fn close(&mut self, why: &Problem, event_loop: &mut EventLoop) {
        let left = self.leave(event_loop);
        left.into_iter().chain(self.resting.drain(..)).for_each(|wanted| reject(wanted, why));
    }
}

fn reject(wanted: PendingRead, why: &Problem) {
    wanted.ticket.settle(Err(error(wanted.value, why)));
}

/// A read changes nothing, so its failure is always definite.
fn error(value: String, why: &Problem) -> Error {
    let Problem { code, text } = why.clone();
    Error { certainty: Certainty::Definite, code, text, asked: Asked { value, ..Asked::default() } }
}
