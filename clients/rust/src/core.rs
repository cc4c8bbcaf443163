//! The client state machine and its thread (clients/README.md, "Client").

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::credentials::ClientFile;
use crate::error::Problem;
use crate::event::{Command, Event, View};
use crate::event_loop::{Alarm, EventLoop, Limits};
use crate::failure_detector::{Act, FailureDetector};
use crate::follower_reads::{FollowerReads, PendingRead};
use crate::leader_finder::{Demand, Found, LeaderFinder};
use crate::message::{Received, ping};
use crate::pending::Pending;
use crate::server::Server;
use crate::throttle::Throttle;
use crate::ticket::{Slot, Ticket};
use crate::watch::Watches;
use crate::{Asked, Certainty, Error, Session};

/// Maximum distance of a new request number from the oldest unanswered one. Nodes retain the last 256 of a
/// session.
const NUMBER_WINDOW: u64 = 128;
/// An alarm that fires this late indicates that the process was suspended or starved of CPU.
const LATENESS: Duration = Duration::from_millis(5);
/// The time for such a process to read pending input before it reports a timeout.
const GRACE: Duration = Duration::from_millis(20);
/// The sleep time of the thread when no alarm is set.
const IDLE_TURN: Duration = Duration::from_secs(3600);
/// Maximum events handled before the alarms are checked.
const MAX_EVENTS_AT_ONCE: usize = 1000;

/// The configuration of a client.
#[derive(Clone)]
pub(crate) struct Setup {
    pub servers: Vec<Server>,
    pub session: Option<Session>,
    pub limits: Limits,
    pub max_in_flight: usize,
    pub own: Option<Arc<ClientFile>>,
    /// The cluster name. If empty, the client adopts that of the first node.
    pub cluster: String,
}

pub(crate) struct Core {
    pub(crate) event_loop: EventLoop,
    setup: Setup,
    pub(crate) session: Option<Session>,
    is_closed: bool,
    /// The session has ended. No new request is sent in it, but requests in flight may still complete.
    pub(crate) is_retiring: bool,
    pub(crate) connection: Option<(u64, Server)>,
    /// Detects a server that stops responding on the current connection.
    pub(crate) detector: Option<FailureDetector>,
    pub(crate) finder: LeaderFinder,
    pub(crate) throttle: Throttle,
    follower_reads: FollowerReads,
    watches: Watches,
    /// Requests that have no number yet.
    pub(crate) waiting: VecDeque<Pending>,
    /// Numbered requests in the order of numbering.
    pub(crate) numbered: Vec<Pending>,
    /// Helper clients, each of which resolves an unknown outcome in an earlier session.
    others: Vec<Sender<Event>>,
    /// A helper client exits when no request is pending.
    is_other: bool,
}

impl Core {
    /// Starts a client's thread.
    pub fn start(setup: Setup, is_other: bool) -> std::io::Result<Sender<Event>> {
        let (sender, events) = channel();
        let reads_only = setup.own.as_ref().is_some_and(|own| own.reads_only());
        let mut event_loop = EventLoop::new(setup.limits, setup.own.clone(), sender.clone());
        event_loop.cluster.clone_from(&setup.cluster);
        let mut core = Self {
            event_loop,
            session: setup.session,
            is_closed: false,
            is_retiring: false,
            connection: None,
            detector: None,
            finder: LeaderFinder::new(setup.servers.clone()),
            throttle: Throttle::default(),
            follower_reads: FollowerReads::new(setup.servers.clone(), reads_only),
            watches: Watches::new(setup.servers.clone()),
            waiting: VecDeque::new(),
            numbered: Vec::new(),
            others: Vec::new(),
            is_other,
            setup,
        };
        thread::Builder::new().name("paxosd-client".into()).spawn(move || core.run(&events))?;
        Ok(sender)
    }

    fn run(&mut self, events: &Receiver<Event>) {
        while self.turn(events) {}
        self.close();
    }

    /// Handles pending events and then expired alarms. Returns whether the thread continues.
    fn turn(&mut self, events: &Receiver<Event>) -> bool {
        let due = self.event_loop.next_due();
        let wait = due.map_or(IDLE_TURN, |due| due.saturating_duration_since(Instant::now()));
        let first = events.recv_timeout(wait).ok();
        let now = Instant::now();
        for event in first.into_iter().chain(events.try_iter()).take(MAX_EVENTS_AT_ONCE) {
            if !self.handle(event) {
                return false;
            }
        }
        let is_late = due.is_some_and(|due| due + LATENESS < now);
        while is_late && now.elapsed() < GRACE {
            let Ok(event) = events.recv_timeout(GRACE.saturating_sub(now.elapsed())) else { break };
            if !self.handle(event) {
                return false;
            }
        }
        while let Some(alarm) = self.event_loop.take_due(now) {
            self.fire(alarm);
        }
        !self.is_other || self.is_waiting()
    }

    /// Returns whether the thread continues.
    fn handle(&mut self, event: Event) -> bool {
        match event {
            Event::Ask(command, ticket) => self.ask(command, ticket),
            Event::GiveUp(slot) => self.give_up(&slot),
            Event::Watch(watching) if self.is_closed => watching.inbox.end(),
            Event::Watch(watching) => self.watches.add(watching, &mut self.event_loop),
            Event::Unwatch(inbox) => self.watches.remove(&inbox, &mut self.event_loop),
            Event::Line(link, line) if self.event_loop.has_link(link) => match Received::read_all(&line) {
                Ok(messages) => {
                    for message in messages {
                        // An earlier message may have closed the connection.
                        if self.event_loop.has_link(link) {
                            self.event_loop.redirected(&message);
                            self.event_loop.moved(&message);
                            self.receive(link, message);
                        }
                    }
                }
                Err(reason) => self.closed(link, &format!("invalid message from the node: {reason}")),
            },
            Event::Closed(link, reason) if self.event_loop.has_link(link) => self.closed(link, &reason),
            Event::Line(..) | Event::Closed(..) => (),
            Event::HandshakePermit(turn) => self.finder.ask_in_turn(turn, self.demand(), &mut self.event_loop),
            Event::Show(to) => {
                let _ = to.send(View { session: self.session, trouble: self.trouble() });
            }
            Event::Close => self.close(),
            Event::End => return false,
        }
        true
    }

    fn fire(&mut self, alarm: Alarm) {
        match alarm {
            Alarm::Expire(key) => self.expire(key),
            Alarm::Retry(key) => {
                self.numbered.iter_mut().filter(|pending| pending.key == key).for_each(Pending::rested);
                self.pump();
            }
            Alarm::Ping(link) => self.finder.question(link, &mut self.event_loop),
            Alarm::HandshakeTimeout(link) => {
                let found = self.finder.check(link, &mut self.event_loop);
                self.found(found);
            }
            Alarm::Seek => self.finder.ask(self.demand(), &mut self.event_loop),
            Alarm::Hedge => self.finder.proceed(Duration::ZERO, self.demand(), &mut self.event_loop),
            Alarm::Check => {
                let act = self.detector.as_mut().map_or(Act::Nothing, |detector| detector.look(&mut self.event_loop));
                self.act(act);
            }
            Alarm::ReadLate(no) => {
                let left = self.follower_reads.expire(no, &mut self.event_loop);
                self.unanswered(left);
            }
            Alarm::ReadAgain(no) => self.follower_reads.rested(no, &mut self.event_loop),
            Alarm::Watch(id) => self.watches.fire(id, &mut self.event_loop),
            Alarm::WatchLate(id) => self.watches.expire(id, &mut self.event_loop),
        }
    }

    fn receive(&mut self, link: u64, message: Received) {
        if self.connection.as_ref().is_some_and(|(own, _)| *own == link) {
            self.take(message);
        } else if self.follower_reads.owns(link) {
            let left = self.follower_reads.take(message, &mut self.event_loop);
            self.unanswered(left);
        } else if self.watches.owns(link) {
            self.watches.take(link, &message, &mut self.event_loop);
        } else {
            let found = self.finder.take(link, &message, &mut self.event_loop);
            self.found(found);
        }
    }

    fn closed(&mut self, link: u64, reason: &str) {
        if self.connection.as_ref().is_some_and(|(own, _)| *own == link) {
            self.lost(Problem::unreachable(reason));
        } else if self.follower_reads.owns(link) {
            let left = self.follower_reads.fail(Problem::unreachable(reason), &mut self.event_loop);
            self.unanswered(left);
        } else if self.watches.owns(link) {
            self.watches.closed(link, reason, &mut self.event_loop);
        } else {
            let found = self.finder.closed(link, reason, &mut self.event_loop);
            self.found(found);
        }
    }

    fn ask(&mut self, command: Command, ticket: Ticket) {
        if self.is_closed {
            let (asked, certainty) = match command {
                Command::Again(asked) if asked.no > 0 => (asked, Certainty::Unknown),
                Command::Again(asked) => (asked, Certainty::Definite),
                Command::Log(value) | Command::Read(value) | Command::ReadAnywhere(value, _) => {
                    (Asked { value, ..Asked::default() }, Certainty::Definite)
                }
            };
            let Problem { code, text } = closed();
            return ticket.settle(Err(Error { certainty, code, text, asked }));
        }
        let reads_only = self.setup.own.as_ref().is_some_and(|own| own.reads_only());
        match command {
            Command::Log(value) => self.enqueue(Asked { value, ..Asked::default() }, false, ticket),
            Command::Read(value) if !reads_only => self.enqueue(Asked { value, ..Asked::default() }, true, ticket),
            Command::Read(value) => self.read_from_follower(value, Duration::ZERO, ticket),
            Command::ReadAnywhere(value, age) => self.read_from_follower(value, age, ticket),
            Command::Again(asked) if asked.entry.is_some() => self.enqueue(asked, false, ticket),
            Command::Again(asked) => self.ask_again(asked, ticket),
        }
    }

    fn enqueue(&mut self, asked: Asked, is_read: bool, ticket: Ticket) {
        let pending = Pending::new(asked, is_read, ticket, &mut self.event_loop);
        self.waiting.push_back(pending);
        self.pump();
    }

    fn read_from_follower(&mut self, value: String, age: Duration, ticket: Ticket) {
        let left = self.follower_reads.read(value, age, ticket, &mut self.event_loop);
        self.unanswered(left);
    }

    /// Sends follower reads that have failed to the leader, with their remaining timeout.
    fn unanswered(&mut self, left: Vec<PendingRead>) {
        let left: Vec<PendingRead> = left.into_iter().filter(|wanted| !wanted.ticket.is_settled()).collect();
        if self.setup.own.as_ref().is_some_and(|own| own.reads_only()) {
            return self.follower_reads.ask_again(left, &mut self.event_loop);
        }
        for PendingRead { value, ticket, .. } in left {
            self.enqueue(Asked { value, ..Asked::default() }, true, ticket);
        }
    }

    fn ask_again(&mut self, asked: Asked, ticket: Ticket) {
        if self.session.is_none_or(|session| session.id != asked.id) {
            let session = Some(Session { id: asked.id, no: asked.no + 1 });
            // If no thread starts, dropping the ticket reports an unknown outcome.
            let (cluster, servers) =
                (self.event_loop.cluster.clone(), self.event_loop.with_members(&self.setup.servers));
            if let Ok(other) = Self::start(Setup { session, cluster, servers, ..self.setup.clone() }, true) {
                let _ = other.send(Event::Ask(Command::Again(asked), ticket));
                self.others.push(other);
            }
            return;
        }
        if let Some(known) = self.numbered.iter_mut().find(|pending| pending.asked.no == asked.no) {
            return known.join(ticket, &mut self.event_loop);
        }
        let no = asked.no;
        let mut pending = Pending::new(asked, false, ticket, &mut self.event_loop);
        pending.doubt = true;
        self.number(pending, no);
        self.pump();
    }

    /// Handles the cancellation of a request by its caller.
    fn give_up(&mut self, slot: &Arc<Slot>) {
        let why = Problem::new("cancelled", "the request was cancelled");
        for pending in self.numbered.iter_mut().chain(&mut self.waiting) {
            let Some(at) = pending.tickets.iter().position(|ticket| ticket.is_of(slot)) else { continue };
            let is_sent = pending.doubt || pending.in_flight;
            let certainty = if is_sent { Certainty::Unknown } else { Certainty::Definite };
            let (key, ticket) = (pending.key, pending.tickets.remove(at));
            return self.dismiss(key, &ticket, certainty, &why);
        }
        self.follower_reads.give_up(slot, &why);
        self.others.retain(|other| other.send(Event::GiveUp(slot.clone())).is_ok());
    }

    fn close(&mut self) {
        if self.is_closed {
            return;
        }
        self.is_closed = true;
        for other in self.others.drain(..) {
            let _ = other.send(Event::End);
        }
        self.finder.stop(&mut self.event_loop);
        self.follower_reads.close(&closed(), &mut self.event_loop);
        self.watches.close(&mut self.event_loop);
        self.disconnect();
        self.reject_all(&closed());
    }

    fn demand(&self) -> Demand {
        Demand { session: self.session.map_or(0, |session| session.id), is_waiting: self.is_waiting() }
    }

    fn is_waiting(&self) -> bool {
        !self.numbered.is_empty() || !self.waiting.is_empty()
    }

    /// The reason why the client has no connection.
    pub(crate) fn trouble(&self) -> Option<Problem> {
        if self.connection.is_some() { None } else { self.finder.reason() }
    }

    /// Sends all requests that are ready, connecting first if necessary.
    pub(crate) fn pump(&mut self) {
        if self.is_closed {
            return;
        }
        if self.throttle.has_abandoned_backlog() {
            // A node drops the queued requests of a closed connection.
            self.disconnect();
        }
        let Some((link, _)) = self.connection else {
            if self.is_waiting() {
                self.finder.start(None, self.demand(), &mut self.event_loop);
            }
            return;
        };
        self.send_in_order(link);
        if self.waiting.is_empty() {
            self.throttle.queue_emptied();
        }
        self.watch();
    }

    /// Sends retries and then new requests. None overtakes a request that waits for its backoff.
    fn send_in_order(&mut self, link: u64) {
        for pending in &mut self.numbered {
            if pending.is_backing_off() {
                return;
            }
            if !pending.in_flight {
                self.event_loop.send(link, pending.send());
            }
        }
        while let Some(mut pending) = self.waiting.pop_front() {
            if pending.tickets.iter().all(|ticket| self.throttle.should_shed(ticket)) {
                pending.reject(Certainty::Definite, &queued(), &mut self.event_loop);
                continue;
            }
            let Some(no) = self.number_for(&pending) else {
                return self.waiting.push_front(pending);
            };
            (pending.asked.id, pending.asked.no) = (self.session.map_or(0, |session| session.id), no);
            self.event_loop.send(link, pending.send());
            self.number(pending, no);
        }
    }

    /// Returns the number for the next request, or `None` if it must wait.
    fn number_for(&self, next: &Pending) -> Option<u64> {
        let session = self.session?;
        let oldest = self.numbered.iter().find(|pending| !pending.is_old);
        let is_far = oldest.is_some_and(|oldest| session.no >= oldest.asked.no + NUMBER_WINDOW);
        // Only one large request may be in flight, because a ping would be queued behind a second one.
        let is_second = next.is_long && self.numbered.iter().any(|pending| pending.is_long);
        let is_full = self.numbered.len() >= self.setup.max_in_flight || self.throttle.is_full(self.numbered.len());
        let may = !self.is_retiring && !is_full && !is_far && !is_second;
        may.then_some(session.no)
    }

    fn number(&mut self, mut pending: Pending, no: u64) {
        if let Some(session) = &mut self.session {
            (pending.asked.id, pending.asked.no) = (session.id, no);
            pending.is_old = no < session.no;
            session.no = session.no.max(no + 1);
        }
        self.numbered.push(pending);
    }

    /// Runs the failure detector while requests are in flight. The node may be suspended or partitioned.
    pub(crate) fn watch(&mut self) {
        let is_asking = self.numbered.iter().any(|pending| pending.in_flight);
        self.throttle.set_busy(is_asking);
        let act = match &mut self.detector {
            Some(detector) if is_asking => detector.begin(&mut self.event_loop),
            Some(detector) => {
                detector.end(&mut self.event_loop);
                Act::Nothing
            }
            None => Act::Nothing,
        };
        self.act(act);
    }

    pub(crate) fn act(&mut self, act: Act) {
        let Some((link, server)) = &self.connection else { return };
        match act {
            Act::Nothing => (),
            Act::Ask => self.event_loop.send(*link, ping()),
            Act::Doubt => {
                let demand = self.demand();
                self.finder.start(Some(server), demand, &mut self.event_loop);
            }
            Act::Trust => self.finder.stop(&mut self.event_loop),
            Act::GiveUp => {
                let silence_ms = self.setup.limits.silence.as_millis();
                self.lost(Problem::unreachable(format!("no response for {silence_ms} ms")));
            }
        }
    }

    fn found(&mut self, found: Found) {
        let pause = match found {
            Found::Nothing(pause) => pause,
            Found::Leader { link, server, id, no, asked } => {
                return self.adopt(link, server, Session { id, no }, asked);
            }
            Found::Barred(why) => {
                self.reject_all(&why);
                return self.settled();
            }
            Found::SessionOver(why) => {
                self.lose_session(&why);
                Duration::ZERO
            }
            Found::Waiting => return,
        };
        self.finder.proceed(pause, self.demand(), &mut self.event_loop);
    }

    fn adopt(&mut self, link: u64, server: Server, given: Session, asked: u64) {
        // Any previous connection has been unresponsive for too long.
        self.disconnect();
        if asked > 0 && given.id != asked {
            let text = format!("the node assigned session {} instead of {asked}", given.id);
            self.lose_session(&Problem::new("session-lost", text));
        }
        let no = given.no.max(self.session.map_or(1, |session| session.no));
        self.session = Some(Session { id: given.id, no });
        self.connection = Some((link, server));
        self.detector = Some(FailureDetector::new(self.setup.limits));
        self.pump();
    }

    /// Drops the connection. Its requests are retried on another node.
    pub(crate) fn lost(&mut self, why: Problem) {
        if let Some((_, server)) = &self.connection {
            self.finder.note(server, why);
        }
        self.disconnect();
        self.pump();
    }

    pub(crate) fn disconnect(&mut self) {
        if let Some(mut detector) = self.detector.take() {
            detector.end(&mut self.event_loop);
        }
        if let Some((link, _)) = self.connection.take() {
            self.event_loop.drop_link(link);
        }
        self.throttle.disconnected();
        for pending in &mut self.numbered {
            pending.disconnected(&mut self.event_loop);
        }
    }
}

pub(crate) fn queued() -> Problem {
    Problem::new("overloaded", "the request was queued behind earlier requests")
}

fn closed() -> Problem {
    Problem::new("closed", "the client was closed")
}
