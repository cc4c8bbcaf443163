use std::time::{Duration, Instant};

use crate::credentials::advise;
use crate::error::{NOT_ALLOWED, Problem, UNREACHABLE};
use crate::event_loop::{Alarm, AlarmId, EventLoop, backoff};
use crate::handshake_limiter::HandshakePermit;
use crate::message::{Line, Received, kind, ping};
use crate::server::Server;

/// Maximum consecutive redirects. Beyond it, the nodes are assumed to redirect in a loop and the next server
/// is tried.
const MAX_REDIRECTS: u32 = 8;
/// Delay before the next attempt when a redirect points to an unresponsive leader.
const ELECTION_PAUSE: Duration = Duration::from_millis(100);

/// Callbacks into the client that needs the leader.
#[derive(Clone, Copy)]
pub(crate) struct Demand {
    /// The session to resume, or 0 for a new one.
    pub session: u64,
    /// Whether any request still needs a leader.
    pub is_waiting: bool,
}

/// The result of a step of the search.
pub(crate) enum Found {
    /// The search continues. The caller must call `proceed` with at least this delay.
    Nothing(Duration),
    /// A node has resumed the requested session or opened a new one.
    Leader { link: u64, server: Server, id: u64, no: u64, asked: u64 },
    /// Every known server has denied access.
    Barred(Problem),
    /// The session cannot be resumed. The caller must then call `proceed`.
    SessionOver(Problem),
    /// No action is needed.
    Waiting,
}

/// A handshake in progress. It has no timeout while the node responds to pings, because the node completes it
/// once it knows a leader, or times out itself.
struct Handshake {
    link: u64,
    server: Server,
    session: u64,
    is_alive: bool,
    question: Option<AlarmId>,
    deadline: Option<AlarmId>,
}

/// Finds the leader (clients/README.md, "Client"). It tries the servers in turn and moves on when one
/// refuses. If a server does not respond within the hedge delay, the next is tried concurrently, and the
/// first completed handshake wins.
pub(crate) struct LeaderFinder {
    /// The configured servers.
    servers: Vec<Server>,
    /// Attempts since the last response. Determines the backoff.
    attempts: usize,
    place: usize,
    redirects: u32,
    /// The server to try first: the target of a redirect, or the node that refused the session.
    next: Option<Server>,
    asking: Vec<Handshake>,
    /// The last failure of each server since the last successful connection.
    failures: Vec<(Server, Problem)>,
    is_running: bool,
    /// The start time of this search.
    began: Instant,
    /// Held until a node has accepted or refused this client.
    turn: Option<HandshakePermit>,
    /// Waiting for the handshake limiter.
    is_in_line: bool,
    /// The connected but unresponsive node. It is not tried again, even if other nodes redirect to it.
    suspect: Option<Server>,
    alarm: Option<AlarmId>,
    /// Until this time, an abandoned handshake of this client may still take over its session.
    rivals_until: Option<Instant>,
}

impl LeaderFinder {
    pub fn new(servers: Vec<Server>) -> Self {
        Self {
            servers,
            attempts: 0,
            place: 0,
            redirects: 0,
            next: None,
            asking: Vec::new(),
            failures: Vec::new(),
            is_running: false,
            began: Instant::now(),
            turn: None,
            is_in_line: false,
            suspect: None,
            alarm: None,
            rivals_until: None,
        }
    }

    /// Starts or continues the search. `suspect` is the server of an existing connection that may be dead.
    pub fn start(&mut self, suspect: Option<&Server>, demand: Demand, event_loop: &mut EventLoop) {
        if self.is_running && self.suspect.as_ref() == suspect {
            return;
        }
        if !self.is_running {
            self.redirects = 0;
            self.began = Instant::now();
        }
        self.is_running = true;
        self.suspect = suspect.cloned();
        self.proceed(Duration::ZERO, demand, event_loop);
    }

    /// Stops the search and aborts its handshakes.
    pub fn stop(&mut self, event_loop: &mut EventLoop) {
        self.is_running = false;
        self.turn = None;
        event_loop.cancel(&mut self.alarm);
        if self.asks_for_session() {
            self.rivals_until = Instant::now().checked_add(event_loop.limits.greeting);
        }
        for hello in std::mem::take(&mut self.asking) {
            leave(hello, event_loop);
        }
    }

    /// Resets the backoff after a successful request.
    pub fn succeeded(&mut self) {
        self.attempts = 0;
    }

    /// Tries the given leader first.
    pub fn prefer(&mut self, leader: Server) {
        self.next = Some(leader);
    }

    pub fn note(&mut self, server: &Server, why: Problem) {
        match self.failures.iter_mut().find(|(known, _)| known == server) {
            Some((_, last)) => *last = why,
            None => self.failures.push((server.clone(), why)),
        }
    }

    /// Whether this client may have taken over its own session by contacting one node under two addresses.
    pub fn has_rivals(&self) -> bool {
        self.asks_for_session() || self.rivals_until.is_some_and(|until| Instant::now() < until)
    }

    fn asks_for_session(&self) -> bool {
        self.asking.iter().any(|hello| hello.session > 0)
    }

    /// The reason why no leader was found. Errors from nodes come before connection failures.
    pub fn reason(&self) -> Option<Problem> {
        let (silent, told): (Vec<_>, Vec<_>) = self.failures.iter().partition(|(_, why)| why.code == UNREACHABLE);
        let all: Vec<_> = told.into_iter().chain(silent).collect();
        let texts: Vec<String> = all.iter().map(|(server, why)| format!("{server}: {}", why.text)).collect();
        Some(Problem::new(&all.first()?.1.code, texts.join("; ")))
    }

    /// Tries the next server after the backoff, but no sooner than `at_least`.
    pub fn proceed(&mut self, at_least: Duration, demand: Demand, event_loop: &mut EventLoop) {
        event_loop.cancel(&mut self.alarm);
        self.is_running &= demand.is_waiting;
        if !self.is_running {
            self.turn = None;
            return;
        }
        let vain = self.attempts.checked_sub(event_loop.with_alternates(&self.servers).len());
        let wait = at_least.max(vain.map_or(Duration::ZERO, backoff));
        if wait.is_zero() {
            self.ask(demand, event_loop);
        } else {
            self.alarm = event_loop.after(wait, Alarm::Seek);
        }
    }

    /// Waits for a handshake permit first, so that the wait does not count against the node's timeout.
    pub fn ask(&mut self, demand: Demand, event_loop: &mut EventLoop) {
        if self.is_in_line {
            return;
        }
        match self.turn.take().or_else(|| event_loop.take_permit()) {
            Some(turn) => self.ask_in_turn(turn, demand, event_loop),
            None => self.is_in_line = true,
        }
    }

    /// Starts a handshake with the next server.
    pub fn ask_in_turn(&mut self, turn: HandshakePermit, demand: Demand, event_loop: &mut EventLoop) {
        self.is_in_line = false;
        self.is_running &= demand.is_waiting;
        if !self.is_running {
            return;
        }
        let Some(server) = self.choose(event_loop) else { return }; // every server has a handshake in progress
        self.turn = Some(turn);
        let session = demand.session;
        self.attempts += 1;
        self.alarm = event_loop.after(event_loop.limits.beside, Alarm::Hedge);
        let link = event_loop.connect(&server);
        let hello = Line::new(kind::CLIENT_CONNECT_REQUEST);
        let hello = if session > 0 { hello.request(|line| line.number("id", session)) } else { hello };
        event_loop.send(link, hello.truth("watch", true).text("cluster", &event_loop.cluster));
        let question = event_loop.after(event_loop.limits.beside, Alarm::Ping(link));
        let deadline = event_loop.after(event_loop.limits.greeting, Alarm::HandshakeTimeout(link));
        self.asking.push(Handshake { link, server, session, is_alive: false, question, deadline });
    }

    /// Returns the preferred server, or else the next one that has no handshake in progress.
    fn choose(&mut self, event_loop: &EventLoop) -> Option<Server> {
        if let Some(named) = self.next.take().filter(|named| self.is_free(named)) {
            return Some(named);
        }
        if let Some(told) = self.told(event_loop) {
            return Some(told);
        }
        let servers = event_loop.with_alternates(&self.servers);
        for _ in 0..servers.len() {
            let server = servers[self.place % servers.len()].clone();
            self.place += 1;
            if self.is_free(&server) {
                return Some(server);
            }
        }
        None
    }

    /// Returns the leader that another client of this process has found during this search, which saves TLS
    /// handshakes.
    fn told(&self, event_loop: &EventLoop) -> Option<Server> {
        let leader = event_loop.own.as_ref()?.leader(self.began)?;
        let has_failed = self.failures.iter().any(|(server, _)| *server == leader);
        (event_loop.with_members(&self.servers).contains(&leader) && !has_failed && self.is_free(&leader))
            .then_some(leader)
    }

    fn is_free(&self, server: &Server) -> bool {
        self.suspect.as_ref() != Some(server) && !self.asking.iter().any(|hello| hello.server == *server)
    }

    /// Pings a node whose handshake is pending.
    pub fn question(&mut self, link: u64, event_loop: &mut EventLoop) {
        if self.asking.iter().any(|hello| hello.link == link) {
            event_loop.send(link, ping());
        }
    }

    /// Handles the handshake timeout.
    pub fn check(&mut self, link: u64, event_loop: &mut EventLoop) -> Found {
        let greeting = event_loop.limits.greeting;
        match self.asking.iter_mut().find(|hello| hello.link == link) {
            Some(hello) if hello.is_alive => {
                hello.is_alive = false;
                hello.deadline = event_loop.after(greeting, Alarm::HandshakeTimeout(link));
                event_loop.send(link, ping());
                Found::Waiting
            }
            _ => self.closed(link, &format!("no response within {} ms", greeting.as_millis()), event_loop),
        }
    }

    /// Handles a connection failure during a handshake.
    pub fn closed(&mut self, link: u64, reason: &str, event_loop: &mut EventLoop) -> Found {
        let Some(at) = self.asking.iter().position(|hello| hello.link == link) else { return Found::Waiting };
        let hello = self.asking.remove(at);
        self.refused(hello, Problem::unreachable(reason), event_loop)
    }

    /// Handles a message during a handshake.
    pub fn take(&mut self, link: u64, message: &Received, event_loop: &mut EventLoop) -> Found {
        let Some(at) = self.asking.iter().position(|hello| hello.link == link) else { return Found::Waiting };
        if message.is_pong() {
            let hello = &mut self.asking[at];
            hello.is_alive = true;
            self.turn = None;
            let server = hello.server.clone();
            self.note(&server, Problem::new("no-leader", "the node is up but knows no leader"));
            return Found::Waiting;
        }
        if !matches!(message.kind, kind::CLIENT_CONN | kind::CLIENT_REDIRECT | kind::ERROR) {
            return Found::Waiting;
        }
        let mut hello = self.asking.remove(at);
        match message.kind {
            kind::CLIENT_CONN if message.id > 0 => {
                event_loop.cancel(&mut hello.question);
                event_loop.cancel(&mut hello.deadline);
                self.stop(event_loop);
                self.failures.clear();
                if !message.cluster.is_empty() {
                    event_loop.cluster.clone_from(&message.cluster);
                }
                if let Some(own) = &event_loop.own {
                    own.tell(&hello.server);
                }
                let (id, no) = (message.id, message.no);
                Found::Leader { link, server: hello.server, id, no, asked: hello.session }
            }
            kind::CLIENT_CONN => self.refused(hello, Problem::unreachable("ClientConn without request.id"), event_loop),
            kind::CLIENT_REDIRECT => match redirect_of(message) {
                Ok(leader) => self.redirect(hello, leader, event_loop),
                Err(why) => self.refused(hello, why, event_loop),
            },
            _ => {
                let why = advise(Problem::read(&message.error), event_loop.own.as_deref());
                self.refused(hello, why, event_loop)
            }
        }
    }

    fn refused(&mut self, hello: Handshake, why: Problem, event_loop: &mut EventLoop) -> Found {
        let (server, session) = (hello.server.clone(), hello.session);
        leave(hello, event_loop);
        self.turn = None;
        self.note(&server, why.clone());
        if why.code == NOT_ALLOWED && self.is_barred(event_loop) {
            let why = self.reason().unwrap_or(why);
            self.stop(event_loop);
            // Fails the waiting requests and forgets the cluster name. A later request may be authorized, or
            // reach a replacement cluster.
            self.failures.clear();
            event_loop.cluster.clear();
            return Found::Barred(why);
        }
        // While the old connection may be alive, another node cannot end the session: a deposed leader may
        // not know it.
        if session > 0 && why.ends_session() && self.suspect.is_none() {
            self.stop(event_loop);
            self.is_running = true;
            self.next = Some(server);
            return Found::SessionOver(why);
        }
        Found::Nothing(Duration::ZERO)
    }

    fn is_barred(&self, event_loop: &EventLoop) -> bool {
        let is_closed =
            |server: &Server| self.failures.iter().any(|(known, why)| known == server && why.code == NOT_ALLOWED);
        event_loop.with_members(&self.servers).iter().all(is_closed)
    }

    fn redirect(&mut self, from: Handshake, leader: Server, event_loop: &mut EventLoop) -> Found {
        let server = from.server.clone();
        leave(from, event_loop);
        self.redirects += 1;
        if self.redirects.is_multiple_of(MAX_REDIRECTS) {
            self.note(&server, Problem::unreachable(format!("{} redirects in a row", self.redirects)));
        } else if self.is_free(&leader) {
            self.next = Some(leader);
        } else {
            return Found::Nothing(ELECTION_PAUSE); // the redirect target is unresponsive; an election may follow
        }
        Found::Nothing(Duration::ZERO)
    }
}

fn leave(mut hello: Handshake, event_loop: &mut EventLoop) {
    event_loop.cancel(&mut hello.question);
    event_loop.cancel(&mut hello.deadline);
    event_loop.drop_link(hello.link);
}

/// Returns the target of a redirect.
pub(crate) fn redirect_of(message: &Received) -> Result<Server, Problem> {
    Server::new(&message.leaderaddress, &message.leaderport)
        .ok_or_else(|| Problem::new("no-leader", "the redirect contains no leader address"))
}
