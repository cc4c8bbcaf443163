use std::io::{BufReader, BufWriter, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{env, fmt, io, process, thread};

use sha2::{Digest, Sha256};

use crate::credentials::ClientFile;
use crate::database::{Database, Transaction};
use crate::error::reason_of;
use crate::event_loop::next_line;
use crate::message::{Line, Received, kind};
use crate::request::{ACTION_LIMIT, AppRequest, TimedRequest, VALUE_LIMIT};
use crate::server::Server;
use crate::transport;
use crate::{Credentials, FatalError};

/// Returned by a handler to reject a value. The response is `error: ` followed by this text, on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppError(pub String);

impl fmt::Display for AppError {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "error: {}", self.0)
    }
}

impl std::error::Error for AppError {}

impl<T: Into<String>> From<T> for AppError {
    fn from(text: T) -> Self {
        Self(text.into())
    }
}

const READ_FAILED: &str = "the read handler failed";

type Handler<S> = Box<dyn FnMut(&mut S, &str, &TimedRequest) -> Result<String, AppError>>;
type Reader<S> = Box<dyn FnMut(&S, &str, &TimedRequest) -> Result<String, AppError>>;
type Later<S> = Box<dyn FnMut(&mut S, &str, &TimedRequest)>;
/// Writes the snapshot file of a captured state.
type Writer = Box<dyn FnOnce() -> io::Result<()> + Send>;
type Saver<S> = Box<dyn FnMut(&S, &Path) -> io::Result<Option<Writer>>>;
type Loader<S> = Box<dyn FnMut(&mut S, &Path) -> io::Result<()>>;
/// Returns the hash of a snapshot's digest, in hex.
type Digester = Arc<dyn Fn(&Path) -> io::Result<String> + Send + Sync>;

/// A replicated application: its state and its handlers.
pub struct App<S> {
    state: S,
    handle: Handler<S>,
    read: Option<Reader<S>>,
    keep: Option<(Saver<S>, Loader<S>)>,
    digest: Option<Digester>,
    later: Option<Later<S>>,
    transaction: Option<Transaction<S>>,
    first: u64,
    credentials: Credentials,
}

impl<S> App<S> {
    /// `handle` receives every value of the log in order and returns the response. It must be deterministic:
    /// the same values in the same order produce the same responses on every node and in every replay. Do not
    /// depend on any clock except [`TimedRequest::time`], randomness, `HashMap` iteration order, or files and
    /// network resources that other processes change.
    ///
    /// A panic terminates the process, on every node and after every restart, so no client input may cause
    /// one.
    pub fn new(
        state: S,
        mut handle: impl FnMut(&mut S, &str, &AppRequest) -> Result<String, AppError> + 'static,
    ) -> Self {
        Self::made_of(state, Box::new(move |state, value, request| handle(state, value, &request.untimed())), None)
    }

    /// Like [`App::new`], for an application that uses time, alarms and outbound calls. `later` handles an
    /// expired alarm ([`TimedRequest::later`]) or the result of a call ([`TimedRequest::call`]).
    pub fn with_later(
        state: S,
        handle: impl FnMut(&mut S, &str, &TimedRequest) -> Result<String, AppError> + 'static,
        later: impl FnMut(&mut S, &str, &TimedRequest) + 'static,
    ) -> Self {
        Self::made_of(state, Box::new(handle), Some(Box::new(later)))
    }

    fn made_of(state: S, handle: Handler<S>, later: Option<Later<S>>) -> Self {
        Self {
            state,
            handle,
            read: None,
            keep: None,
            digest: None,
            later,
            transaction: None,
            first: 0,
            credentials: Credentials::default(),
        }
    }

    /// Sets the handler for values from [`Client::read`](crate::Client::read). Every value below the
    /// request's entry has been applied. A panic fails only that read, unless the program is built with
    /// `panic = "abort"`. Without this handler, reads are logged and passed to the main handler.
    #[must_use]
    pub fn reads(self, mut read: impl FnMut(&S, &str, &AppRequest) -> Result<String, AppError> + 'static) -> Self {
        self.reads_with_time(move |state, value, request| read(state, value, &request.untimed()))
    }

    /// Like [`reads`](Self::reads), for an application from [`App::with_later`]. The request carries the
    /// current time.
    #[must_use]
    pub fn reads_with_time(
        self,
        read: impl FnMut(&S, &str, &TimedRequest) -> Result<String, AppError> + 'static,
    ) -> Self {
        Self { read: Some(Box::new(read)), ..self }
    }

    /// `save` writes the state to the given snapshot file, and `load` restores it before any value is
    /// handled. Without them, the log is never compacted and is replayed in full at every start.
    #[must_use]
    pub fn saves(
        self,
        mut save: impl FnMut(&S, &Path) -> io::Result<()> + 'static,
        load: impl FnMut(&mut S, &Path) -> io::Result<()> + 'static,
    ) -> Self {
        Self { keep: Some((Box::new(move |state, path| save(state, path).map(|()| None)), Box::new(load))), ..self }
    }

    /// Like [`saves`](Self::saves), but `capture` only captures the state, and returns a function that writes the
    /// file. That runs on another thread while later values are handled, and must not see their changes.
    #[must_use]
    pub fn saves_in_background<W: FnOnce() -> io::Result<()> + Send + 'static>(
        self,
        mut capture: impl FnMut(&S, &Path) -> io::Result<W> + 'static,
        load: impl FnMut(&mut S, &Path) -> io::Result<()> + 'static,
    ) -> Self {
        let save: Saver<S> = Box::new(move |state, path| Ok(Some(Box::new(capture(state, path)?))));
        Self { keep: Some((save, Box::new(load))), ..self }
    }

    /// Given a completed snapshot file, `digest` returns text or bytes that are equal for equal states. The nodes
    /// compare its hash instead of the file. After a background save, it runs on that thread.
    #[must_use]
    pub fn digest<D: AsRef<[u8]>>(self, digest: impl Fn(&Path) -> io::Result<D> + Send + Sync + 'static) -> Self {
        let hash =
            move |path: &Path| Ok(Sha256::digest(digest(path)?).iter().map(|byte| format!("{byte:02x}")).collect());
        Self { digest: Some(Arc::new(hash)), ..self }
    }

    /// Declares that the state is a [`Database`], from which the application resumes after a restart. Requires
    /// [`saves`](Self::saves) or [`saves_in_background`](Self::saves_in_background).
    #[must_use]
    pub fn database(self) -> Self
    where
        S: Database,
    {
        Self { transaction: Some(Transaction::new()), ..self }
    }

    /// Sets the first entry to receive, for an application that commits its own database. Prefer
    /// [`database`](Self::database).
    #[must_use]
    pub fn first(self, entry: u64) -> Self {
        Self { first: entry, ..self }
    }

    /// Sets the client file. One with the role `app` is needed to connect to the client port of a node with a
    /// cluster key.
    #[must_use]
    pub fn credentials(self, credentials: Credentials) -> Self {
        Self { credentials, ..self }
    }

    /// Applies a message. The error identifies the entry at which the handler failed.
    fn take(&mut self, message: &Received, answers: &Responses<impl Write + Send + 'static>) -> Result<(), FatalError> {
        if message.kind == kind::ERROR {
            eprintln!("error from the node: {}", message.error);
        }
        if message.kind != kind::LOG_RESPONSE {
            return Ok(());
        }
        if let Some(transaction) = &mut self.transaction {
            if !message.commit.is_empty() {
                transaction.commit(&mut self.state, message.entry, &message.commit)?;
                answers.add(&response_to(message).text("commit", &message.commit).end());
                return Ok(());
            }
            if message.load.is_empty() {
                transaction.require_commits()?;
            }
        }
        if message.save.is_empty() && message.load.is_empty() {
            return self.respond(message, answers);
        }
        self.save_or_load(message, answers);
        Ok(())
    }

    /// Handles a write or a read.
    fn respond(&mut self, message: &Received, answers: &Responses<impl Write>) -> Result<(), FatalError> {
        if let Some(transaction) = &mut self.transaction {
            transaction.open(&mut self.state, message.entry, message.read)?;
        }
        let request = TimedRequest::new(message);
        let answered = self.apply(message, &request)?;
        if let Some(transaction) = &self.transaction {
            transaction.check(&mut self.state, message.entry)?;
        }
        if message.noset {
            return Ok(());
        }
        let fill = |line: Line| line.number("id", message.id).number("no", message.no);
        let answer = response_to(message).request(fill);
        let answer = match answered {
            Ok(value) => request.add_to(answer, &value),
            Err(refusal) => answer.text("value", &refusal.to_string()),
        };
        answers.add(&answer.end());
        Ok(())
    }

    fn apply(&mut self, message: &Received, request: &TimedRequest) -> Result<Result<String, AppError>, FatalError> {
        if self.later.is_some() && message.time_ms == 0 {
            let why = "the `later` handler needs timestamps, which this older node does not send; upgrade the node";
            return Err(FatalError(why.to_owned()));
        }
        let (state, value) = (&mut self.state, &*message.value);
        let answer = catch_unwind(AssertUnwindSafe(|| match (&mut self.read, &mut self.later) {
            (_, Some(later)) if message.later => {
                later(state, value, request);
                Ok(String::new())
            }
            (Some(read), _) if message.read => read(state, value, request),
            _ => (self.handle)(state, value, request),
        }));
        let reason = answer.as_ref().err().and_then(|reason| reason.downcast_ref::<&str>());
        if let Some(limit) = reason.filter(|&&text| text == *ACTION_LIMIT || text == *VALUE_LIMIT) {
            eprintln!("the handler stopped at entry {}: {limit}", message.entry);
            return Ok(Ok(format!("error: {limit}")));
        }
        if answer.is_err() && message.read {
            // A read changes no state, so the process can continue. The panic hook has printed the details.
            eprintln!("{READ_FAILED}");
            return Ok(Err(READ_FAILED.into()));
        }
        answer.map_err(|_| FatalError(format!("the handler failed at entry {}", message.entry)))
    }

    /// Saves or loads a snapshot, and reports the result once the file is complete.
    fn save_or_load(&mut self, message: &Received, answers: &Responses<impl Write + Send + 'static>) {
        let outcome = recovering(|| match &mut self.keep {
            None => Err(io::Error::other("the application has no save and load handlers")),
            Some((save, _)) if !message.save.is_empty() => save(&self.state, Path::new(&message.save)),
            Some((_, load)) => load(&mut self.state, Path::new(&message.load)).map(|()| None),
        });
        let entry = message.entry;
        let answer = response_to(message).text("save", &message.save).text("load", &message.load);
        let digest = self.digest.clone().filter(|_| !message.save.is_empty());
        let path = message.save.clone();
        let report = move |result: io::Result<()>| {
            let hash = digest.filter(|_| result.is_ok()).map_or(String::new(), |digest| hash_of(&digest, &path));
            let why = result.err().map_or(String::new(), |error| error.to_string());
            if !why.is_empty() {
                eprintln!("cannot save or load the snapshot at entry {entry}: {why}");
            }
            answer.text("value", &why).text("digest", &hash).end()
        };
        let Ok(Some(write)) = outcome else { return answers.add(&report(outcome.map(|_| ()))) };
        let answers = Responses(Arc::clone(&answers.0));
        thread::spawn(move || {
            answers.add(&report(recovering(write)));
            let _ = answers.flush();
        });
    }
}

/// The result is empty after a failure, which does not fail the save.
fn hash_of(digest: &Digester, path: &str) -> String {
    recovering(|| digest(Path::new(path))).unwrap_or_else(|error| {
        eprintln!("cannot compute the digest of {path}: {error}");
        String::new()
    })
}

fn response_to(message: &Received) -> Line {
    Line::new(kind::APP_RESPONSE).number("entry", message.entry).truth("read", message.read)
}

/// Converts a panic in a save or a load to an error, after which the node retries.
fn recovering<T>(step: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(step)).unwrap_or_else(|_| Err(io::Error::other("it panicked")))
}

/// The buffered responses. A background save adds its own from another thread.
struct Responses<W>(Arc<Mutex<W>>);

impl<W: Write> Responses<W> {
    fn new(writer: W) -> Self {
        Self(Arc::new(Mutex::new(writer)))
    }

    fn lock(&self) -> MutexGuard<'_, W> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A write error means that the connection is closed, which the next read detects.
    fn add(&self, lines: &str) {
        let _ = self.lock().write_all(lines.as_bytes());
    }

    fn flush(&self) -> io::Result<()> {
        self.lock().flush()
    }
}

/// Reads the node's address from `-paxos_addr=A -paxos_port=P` (one or two dashes, `=` or a space), or else
/// from the environment variables `PAXOS_ADDR` and `PAXOS_PORT`.
///
/// # Errors
///
/// If the address is missing.
pub fn app_address(arguments: impl IntoIterator<Item = String>) -> Result<String, FatalError> {
    let arguments: Vec<String> = arguments.into_iter().collect();
    let find = |name: &str, variable: &str| {
        let flag = arguments.iter().enumerate().find_map(|(i, argument)| {
            let (flag, value) =
                argument.split_once('=').map_or((&**argument, None), |(flag, value)| (flag, Some(value)));
            let is_meant = flag.strip_prefix('-').is_some_and(|flag| flag.strip_prefix('-').unwrap_or(flag) == name);
            is_meant.then(|| value.map(str::to_owned).or_else(|| arguments.get(i + 1).cloned()))?
        });
        flag.or_else(|| env::var(variable).ok()).filter(|value| !value.is_empty())
    };
    match (find("paxos_addr", "PAXOS_ADDR"), find("paxos_port", "PAXOS_PORT")) {
        (Some(host), Some(port)) => Ok(format!("{host}:{port}")),
        _ => {
            let how = "pass -paxos_addr=A -paxos_port=P, or set PAXOS_ADDR and PAXOS_PORT";
            Err(FatalError(format!("missing node address: {how}")))
        }
    }
}

/// Runs an application process: parses its flags, serves the node and exits. The exit code is 0 when the node
/// closes the connection, and 1, with the reason on standard error, when the node is unreachable or the
/// handler fails.
pub fn run_app<S>(app: App<S>) -> ! {
    let served = app_address(env::args().skip(1)).and_then(|node| serve_app(&node, app));
    if let Err(error) = &served {
        eprintln!("{error}");
    }
    process::exit(i32::from(served.is_err()))
}

/// Connects to a node as its application and handles every value of the log in order until the connection
/// closes.
///
/// # Errors
///
/// If the node is unreachable or the handler fails.
pub fn serve_app<S>(node: &str, mut app: App<S>) -> Result<(), FatalError> {
    if app.later.is_some() && app.first > 0 {
        let why =
            "`first` cannot be combined with `later`, which starts from the first entry or a snapshot; remove `first`";
        return Err(FatalError(why.to_owned()));
    }
    if app.transaction.is_some() && (app.keep.is_none() || app.first > 0) {
        return Err(FatalError("`database` requires `saves`, and cannot be combined with `first`".to_owned()));
    }
    let resume = app.transaction.as_ref().map(|transaction| transaction.resume(&mut app.state)).transpose()?;
    let node =
        Server::read(node).ok_or_else(|| FatalError(format!("{node} is not a server address: use HOST:PORT")))?;
    let own = ClientFile::find(&app.credentials)?;
    let lost = |reason| FatalError(format!("cannot connect to the node at {node}: {reason}"));
    let addresses = transport::addresses_of(&node).map_err(lost)?;
    let socket = transport::dial(&addresses, Duration::MAX).map_err(lost)?;
    let last = socket.try_clone().map_err(|error| lost(reason_of(&error)))?;
    let (incoming, outgoing, token) = transport::open(socket, own.as_deref()).map_err(lost)?;
    let mut lines = BufReader::with_capacity(64 << 10, incoming);
    let answers = Responses::new(BufWriter::with_capacity(64 << 10, outgoing));
    let hello = Line::new(kind::CLIENT_APP).number("entry", app.first);
    let hello = hello.truth("reads", app.read.is_some()).truth("saves", app.keep.is_some());
    let hello = hello.truth("later", app.later.is_some()).text("resume", &resume.unwrap_or_default());
    // With a token, no session is opened: none is needed, and the role app permits none.
    let greeting = if token.is_some() { String::new() } else { Line::new(kind::CLIENT_CONNECT_REQUEST).end() };
    answers.add(&(greeting + &hello.text("token", &token.unwrap_or_default()).end()));
    let mut began = Instant::now();
    loop {
        // The responses to values that arrived together are sent in one write.
        let leaves = !lines.buffer().contains(&b'\n') || began.elapsed() > MAX_BATCH_DELAY;
        if leaves && answers.flush().is_err() {
            return Ok(());
        }
        let Some(line) = next_line(&mut lines).map_err(FatalError)? else { return Ok(()) };
        if leaves {
            began = Instant::now();
        }
        for message in Received::read_all(&line).map_err(FatalError)? {
            // A save can take minutes, and the earlier responses must not wait for it.
            if !message.save.is_empty() && answers.flush().is_err() {
                return Ok(());
            }
            if let Err(error) = app.take(&message, &answers) {
                let _ = answers.flush();
                leave(last);
                return Err(error);
            }
        }
    }
}

/// Maximum batching delay, so that a slow handler does not hold back earlier responses.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(10);

/// Time limit for flushing the last responses of a failing application.
const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until the node has read the responses that preceded a failure. Closing a socket with unread data
/// resets the connection and can discard them.
fn leave(mut socket: TcpStream) {
    let until = Instant::now() + FINAL_FLUSH_TIMEOUT;
    let _ = socket.shutdown(Shutdown::Write);
    let _ = socket.set_read_timeout(Some(FINAL_FLUSH_TIMEOUT));
    while Instant::now() < until && matches!(socket.read(&mut [0; 4096]), Ok(1..)) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_in_the_read_handler_fails_only_that_read() {
        let mut app = App::new((), |(), _, _| Ok(String::new())).reads(|(), _, _| panic!("no such key"));
        let message = Received { kind: kind::LOG_RESPONSE, read: true, ..Received::default() };
        let answers = Responses::new(Vec::new());
        app.take(&message, &answers).unwrap();
        assert!(
            String::from_utf8(answers.lock().clone()).unwrap().contains(r#""value":"error: the read handler failed""#)
        );
    }

    #[test]
    fn a_state_that_cannot_be_kept_ends_nothing() {
        let broken = |_: &(), _: &Path| -> io::Result<()> { panic!("no room") };
        let mut app = App::new((), |(), _, _| Ok(String::new())).saves(broken, |(), _| Ok(()));
        let message = Received { kind: kind::LOG_RESPONSE, save: "state".into(), ..Received::default() };
        let answers = Responses::new(Vec::new());
        app.take(&message, &answers).unwrap();
        let said = r#"{"type":14,"save":"state","value":"it panicked"}"#;
        assert_eq!(String::from_utf8(answers.lock().clone()).unwrap().trim_end(), said);
    }
}
