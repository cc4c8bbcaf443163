use std::io;

use crate::FatalError;

/// An application's own database, which the node commits; see [`App::database`](crate::App::database). Handlers
/// change it in an open transaction, and neither commit nor roll back.
///
/// An error from any method terminates the process.
#[allow(clippy::missing_errors_doc)]
pub trait Database {
    /// Returns the stored token, or an empty string if the database is empty. It reads from the open
    /// transaction, if there is one.
    fn token(&mut self) -> io::Result<String>;

    /// Replaces the stored token in the transaction, and begins one if none is open. It is called before every
    /// change, and before the first read after one.
    fn store(&mut self, token: &str) -> io::Result<()>;

    /// Commits the transaction.
    fn commit(&mut self) -> io::Result<()>;
}

/// The token that stands for an empty database (spec.md, "Checkpoints").
const EMPTY_DATABASE: &str = "new";

/// Stores the tokens in a state that is a [`Database`], and detects a rollback by the loss of the last one.
pub(crate) struct Transaction<S> {
    token: fn(&mut S) -> io::Result<String>,
    store: fn(&mut S, &str) -> io::Result<()>,
    commit: fn(&mut S) -> io::Result<()>,
    /// `None` until the node has requested a commit.
    stored: Option<String>,
    follows_write: bool,
}

impl<S: Database> Transaction<S> {
    pub(crate) fn new() -> Self {
        Self { token: S::token, store: S::store, commit: S::commit, stored: None, follows_write: false }
    }
}

impl<S> Transaction<S> {
    /// Returns the token to present to the node.
    pub(crate) fn resume(&self, state: &mut S) -> Result<String, FatalError> {
        let token = self.read_token(state)?;
        Ok(if token.is_empty() { EMPTY_DATABASE.to_owned() } else { token })
    }

    pub(crate) fn commit(&mut self, state: &mut S, entry: u64, token: &str) -> Result<(), FatalError> {
        if self.stored.is_some() {
            self.check(state, entry)?;
        }
        self.store(state, token.to_owned())?;
        self.follows_write = false;
        (self.commit)(state)
            .map_err(|error| FatalError(format!("cannot commit the database at entry {entry}: {error}")))
    }

    /// Fails if the node has ignored the token. It takes the database for empty, and would replay the log.
    pub(crate) fn require_commits(&self) -> Result<(), FatalError> {
        if self.stored.is_some() {
            return Ok(());
        }
        let why = "`database` needs a node that requests commits, which this one does not";
        Err(FatalError(format!("{why}; upgrade it, and start this program with --app")))
    }

    /// Call before each handler.
    pub(crate) fn open(&mut self, state: &mut S, entry: u64, is_read: bool) -> Result<(), FatalError> {
        if !is_read {
            // If the handler commits, the node does not recognize this token.
            self.store(state, format!("open {entry}"))?;
        } else if self.follows_write {
            // The write may have committed its token and then changed more, so a rollback would not lose that token.
            self.store(state, format!("read {entry}"))?;
        }
        self.follows_write = !is_read;
        Ok(())
    }

    /// Call after each handler.
    pub(crate) fn check(&self, state: &mut S, entry: u64) -> Result<(), FatalError> {
        if Some(self.read_token(state)?) == self.stored {
            return Ok(());
        }
        let why = format!("the database was rolled back at entry {entry}, which also undid earlier requests");
        Err(FatalError(format!("{why}; use a savepoint to undo a single request")))
    }

    fn read_token(&self, state: &mut S) -> Result<String, FatalError> {
        (self.token)(state).map_err(|error| FatalError(format!("cannot read the token from the database: {error}")))
    }

    fn store(&mut self, state: &mut S, token: String) -> Result<(), FatalError> {
        (self.store)(state, &token)
            .map_err(|error| FatalError(format!("cannot store the token in the database: {error}")))?;
        self.stored = Some(token);
        Ok(())
    }
}
