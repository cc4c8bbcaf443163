//! The event loop of a client's thread: connections and alarms.

use std::collections::{BTreeMap, HashMap, hash_map::RandomState};
use std::hash::{BuildHasher, Hasher};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::credentials::ClientFile;
use crate::error::reason_of;
use crate::event::Event;
use crate::handshake_limiter::HandshakePermit;
use crate::message::{Line, MAX_LINE_BYTES, Received, kind};
use crate::server::Server;
use crate::transport::{self, Wire};

/// Timeouts for unresponsive nodes.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub beside: Duration,
    pub greeting: Duration,
    pub silence: Duration,
}

/// A scheduled event. The number identifies the connection, request, read or watch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Alarm {
    /// A request has timed out.
    Expire(u64),
    /// The retry backoff of a request has ended.
    Retry(u64),
    /// Ping a node whose handshake is pending.
    Ping(u64),
    /// A handshake has timed out.
    HandshakeTimeout(u64),
    /// Try the next server after a backoff.
    Seek,
    /// The hedge delay has elapsed.
    Hedge,
    /// Run the failure detector's check.
    Check,
    /// A follower read has timed out.
    ReadLate(u64),
    /// Retry a follower read.
    ReadAgain(u64),
    /// The timer of a watch has fired.
    Watch(u64),
    /// A watch has timed out before its first result.
    WatchLate(u64),
}

/// A handle for cancelling an alarm.
pub(crate) type AlarmId = (Instant, u64);

pub(crate) struct EventLoop {
    pub limits: Limits,
    pub own: Option<Arc<ClientFile>>,
    /// The cluster name, or empty until a node has sent one. It is sent in the first message of each
    /// connection, so that nodes of other clusters refuse it.
    pub cluster: String,
    /// The latest member addresses. The configured servers may all be replaced eventually.
    members: Vec<Server>,
    others: Others,
    events: Sender<Event>,
    alarms: BTreeMap<AlarmId, Alarm>,
    links: HashMap<u64, Link>,
    /// The last id assigned to a connection, alarm or request.
    last: u64,
}

impl EventLoop {
    pub fn new(limits: Limits, own: Option<Arc<ClientFile>>, events: Sender<Event>) -> Self {
        let (alarms, links) = (BTreeMap::new(), HashMap::new());
        let (cluster, members, others) = (String::new(), Vec::new(), Others::default());
        Self { limits, own, cluster, members, others, events, alarms, links, last: 0 }
    }

    pub fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Sets an alarm. Returns `None` for `Duration::MAX`, which never expires.
    pub fn after(&mut self, wait: Duration, alarm: Alarm) -> Option<AlarmId> {
        let id = (Instant::now().checked_add(wait)?, self.next_number());
        self.alarms.insert(id, alarm);
        Some(id)
    }

    pub fn cancel(&mut self, alarm: &mut Option<AlarmId>) {
        if let Some(id) = alarm.take() {
            self.alarms.remove(&id);
        }
    }

    pub fn next_due(&self) -> Option<Instant> {
        self.alarms.keys().next().map(|&(due, _)| due)
    }

    /// Removes and returns an alarm that was due by the given time.
    pub fn take_due(&mut self, by: Instant) -> Option<Alarm> {
        let first = self.alarms.first_entry().filter(|first| first.key().0 <= by)?;
        Some(first.remove())
    }

    /// Returns a handshake permit, or `None` if it will arrive as an event.
    pub fn take_permit(&self) -> Option<HandshakePermit> {
        if self.own.is_none() {
            return Some(HandshakePermit::free());
        }
        let events = self.events.clone();
        // If this client has exited, the send fails and drops the permit, which passes it on.
        HandshakePermit::take(move |permit| drop(events.send(Event::HandshakePermit(permit))))
    }

    /// Records the leader's IP address from a redirect, for clients that cannot resolve its host name.
    pub fn redirected(&self, message: &Received) {
        let leader = Server::new(&message.leaderaddress, &message.leaderport);
        if let (Some(leader), Some(found)) = (leader, Server::new(&message.leaderhost, &message.leaderport)) {
            let mut others = self.others.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
            others.retain(|(of, _)| *of != leader);
            others.push((leader, found));
        }
    }

    /// Records the member addresses from a handshake, a membership notification or a response.
    pub fn moved(&mut self, message: &Received) {
        if !message.members.is_empty() && (message.kind == kind::CLIENT_CONN || message.read) {
            self.members = Server::among(&message.members);
        }
    }

    /// Returns the given servers and the discovered members.
    pub fn with_members(&self, servers: &[Server]) -> Vec<Server> {
        let others = self.members.iter().filter(|member| !servers.contains(member));
        servers.iter().chain(others).cloned().collect()
    }

    /// Returns the given servers, the discovered members and their alternate addresses.
    pub fn with_alternates(&self, servers: &[Server]) -> Vec<Server> {
        let mut all = self.with_members(servers);
        for (_, other) in self.others.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).iter() {
            if !all.contains(other) {
                all.push(other.clone());
            }
        }
        all
    }

    /// Starts connecting. Each line arrives as an event, followed by one `Closed` event unless the link is
    /// dropped.
    pub fn connect(&mut self, server: &Server) -> u64 {
        let id = self.next_number();
        let (lines, unsent) = channel();
        let socket = Arc::new(Mutex::new(Socket::Awaited));
        let (own, others) = (self.own.clone(), self.others.clone());
        let work = Work { id, server: server.clone(), own, others, limit: self.limits.greeting };
        let (events, place) = (self.events.clone(), socket.clone());
        let (hand_over, outgoing) = channel();
        // Spawn both threads now, because a new thread may wait long for a CPU on a busy machine.
        let threads = spawn("paxosd-writer", move || write_lines(&outgoing, &unsent)).and_then(|()| {
            spawn("paxosd-reader", move || {
                let reason = work.run(&place, &hand_over, &events);
                let _ = events.send(Event::Closed(id, reason));
            })
        });
        if let Err(error) = threads {
            let _ = self.events.send(Event::Closed(id, format!("cannot start a thread: {error}")));
        }
        self.links.insert(id, Link { lines, socket });
        id
    }

    pub fn send(&mut self, link: u64, line: Line) {
        if let Some(link) = self.links.get(&link) {
            // If the writer has exited, a `Closed` event has been or will be sent.
            let _ = link.lines.send(line);
        }
    }

    /// Closes a connection and suppresses its remaining events.
    pub fn drop_link(&mut self, link: u64) {
        self.links.remove(&link);
    }

    /// Whether the link exists. Events of dropped links are ignored.
    pub fn has_link(&self, link: u64) -> bool {
        self.links.contains_key(&link)
    }
}

/// Alternate addresses of host names. They are tried like other servers, because the first address may be
/// unroutable or accept connections without responding.
type Others = Arc<Mutex<Vec<(Server, Server)>>>;

/// The client thread's handle to a connection.
struct Link {
    lines: Sender<Line>,
    socket: Arc<Mutex<Socket>>,
}

/// The socket, shared so that shutting it down wakes the I/O threads.
enum Socket {
    Awaited,
    Open(TcpStream),
    Dropped,
}

impl Drop for Link {
    fn drop(&mut self) {
        let mut socket = self.socket.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if let Socket::Open(open) = &*socket {
            let _ = open.shutdown(Shutdown::Both);
        }
        *socket = Socket::Dropped;
    }
}

/// The I/O side of a connection. Reading and writing use separate threads, so that a node that does not read
/// blocks no caller.
struct Work {
    id: u64,
    server: Server,
    own: Option<Arc<ClientFile>>,
    others: Others,
    limit: Duration,
}

impl Work {
    /// Records the alternate addresses of this server.
    fn note(&self, addresses: &[SocketAddr]) {
        let mut others = self.others.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        others.retain(|(of, _)| *of != self.server);
        for address in addresses.iter().skip(1) {
            others.push((self.server.clone(), Server { host: address.ip().to_string(), port: address.port() }));
        }
    }

    /// Connects and reads until the connection fails. Returns the reason.
    fn run(&self, place: &Mutex<Socket>, hand_over: &Sender<Outgoing>, events: &Sender<Event>) -> String {
        let open = || {
            let addresses = transport::addresses_of(&self.server)?;
            self.note(&addresses);
            let socket = transport::dial(&addresses, self.limit)?;
            let copy = socket.try_clone().map_err(|error| reason_of(&error))?;
            let mut place = place.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
            if matches!(*place, Socket::Dropped) {
                return Err("the connection was cancelled".to_owned());
            }
            *place = Socket::Open(copy);
            drop(place);
            transport::open(socket, self.own.as_deref())
        };
        let incoming = match open() {
            Ok((incoming, wire, token)) => {
                let _ = hand_over.send(Outgoing { wire, token });
                incoming
            }
            Err(reason) => return reason,
        };
        let mut reader = BufReader::with_capacity(64 << 10, incoming);
        loop {
            match next_line(&mut reader) {
                Ok(Some(line)) => {
                    if events.send(Event::Line(self.id, line)).is_err() {
                        return "the client was closed".into();
                    }
                }
                Ok(None) => return "the node closed the connection".into(),
                Err(reason) => return reason,
            }
        }
    }
}

/// Reads one line including its newline. Returns `None` at the end of the stream.
pub(crate) fn next_line(reader: &mut impl BufRead) -> Result<Option<String>, String> {
    let mut line = Vec::new();
    // Any read error counts as the end of the stream.
    let read = reader.take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut line);
    if line.len() == MAX_LINE_BYTES {
        return Err(format!("the node sent a line longer than {MAX_LINE_BYTES} bytes"));
    }
    match read {
        Ok(_) if line.ends_with(b"\n") => {
            String::from_utf8(line).map(Some).map_err(|_| "invalid message from the node: not UTF-8".into())
        }
        _ => Ok(None),
    }
}

/// The write half and the token for the first line.
struct Outgoing {
    wire: Wire,
    token: Option<String>,
}

fn write_lines(outgoing: &Receiver<Outgoing>, unsent: &Receiver<Line>) {
    let Ok(Outgoing { mut wire, mut token }) = outgoing.recv() else { return };
    while let Ok(first) = unsent.recv() {
        let mut text = String::new();
        for line in std::iter::once(first).chain(unsent.try_iter()) {
            text.push_str(&line.text("token", &token.take().unwrap_or_default()).end());
        }
        if wire.write_all(text.as_bytes()).is_err() {
            return; // the reader reports the error
        }
    }
}

fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    thread::Builder::new().name(name.into()).spawn(run).map(|_| ())
}

const FIRST_BACKOFF: Duration = Duration::from_millis(10);
/// Short compared to an election, long compared to a round trip.
const LONGEST_BACKOFF: Duration = Duration::from_millis(200);

/// Returns the delay after `attempts` failed attempts. The backoff is exponential and capped. Half of it is
/// jitter, so that clients that lost the same node do not reconnect simultaneously.
pub(crate) fn backoff(attempts: usize) -> Duration {
    let longest = LONGEST_BACKOFF.min(FIRST_BACKOFF * (1 << attempts.min(10)));
    let drawn = RandomState::new().build_hasher().finish() % 1024;
    longest / 2 + longest / 2 * u32::try_from(drawn).unwrap_or(0) / 1024
}
