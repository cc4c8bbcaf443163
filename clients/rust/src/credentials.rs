//! Client files: the token that a client presents and the CA certificates that authenticate the nodes.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Instant;

use crate::FatalError;
use crate::error::{NOT_ALLOWED, Problem};
use crate::server::{Server, without_secrets};
use crate::tls::Trust;

/// The environment variable that holds the default path of the client file.
const VARIABLE: &str = "PAXOSD_CLIENT";
/// Large enough for a corporate CA bundle of a few hundred kilobytes. Bounds the read if the path is wrong.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// Permission bits for users other than the owner and the group.
#[cfg(unix)]
const OTHERS: u32 = 0o007;

/// Selects the client file of a client or an application, for a cluster with a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Credentials {
    /// The file in `PAXOSD_CLIENT`, if that is set.
    #[default]
    Environment,
    /// The given file, created by `paxosd key client`.
    File(PathBuf),
    /// No credentials, regardless of the environment.
    None,
}

/// A client's token and trusted certificates. It does not implement `Debug`, which would reveal the token.
pub(crate) struct Identity {
    pub token: String,
    pub trust: Trust,
}

/// A client file. It is checked for changes at each connection, so it can be replaced without a restart.
pub(crate) struct ClientFile {
    path: PathBuf,
    /// The last valid contents and the metadata of their file.
    last: Mutex<Option<(Arc<Identity>, Stamp)>>,
    /// The leader that a client of this process found most recently, and when.
    leader: Mutex<Option<(Server, Instant)>>,
}

/// Client files by path, so that all clients of a process share one TLS context.
static FILES: LazyLock<Mutex<HashMap<PathBuf, Arc<ClientFile>>>> = LazyLock::new(Mutex::default);

impl ClientFile {
    /// Reads the selected file. The error includes the remedy.
    pub fn find(wanted: &Credentials) -> Result<Option<Arc<Self>>, FatalError> {
        let path = match wanted {
            Credentials::Environment => std::env::var_os(VARIABLE).map(PathBuf::from).unwrap_or_default(),
            Credentials::File(path) => path.clone(),
            Credentials::None => PathBuf::new(),
        };
        if path.as_os_str().is_empty() {
            return Ok(None);
        }
        let shown = path.to_string_lossy();
        if without_secrets(&shown) != shown {
            let how = "expected the path of a client file but got a token; pass the file that contains it";
            return Err(FatalError(how.into()));
        }
        let mut files = FILES.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let file = files
            .entry(path.clone())
            .or_insert_with(|| Arc::new(Self { path, last: Mutex::default(), leader: Mutex::default() }));
        file.read().map_err(FatalError)?;
        Ok(Some(file.clone()))
    }

    fn read(&self) -> Result<Arc<Identity>, String> {
        let path = self.path.display();
        let unreadable = |error: std::io::Error| match error.kind() {
            ErrorKind::NotFound => format!("cannot read client file {path}: no such file"),
            _ => format!("cannot read client file {path}: {error}"),
        };
        let found = fs::metadata(&self.path).map_err(unreadable)?;
        let stamp = stamp(&found);
        let mut last = self.last.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if let Some((pass, _)) = last.as_ref().filter(|(_, known)| *known == stamp) {
            return Ok(pass.clone());
        }
        check(&self.path, &found)?;
        let bytes = fs::read(&self.path).map_err(unreadable)?;
        let pass = Arc::new(parse(&self.path, &decode(&self.path, &bytes)?)?);
        *last = Some((pass.clone(), stamp));
        Ok(pass)
    }

    /// Returns the current contents, or the last valid contents if the file has become unreadable.
    pub fn newest(&self) -> Arc<Identity> {
        self.read().unwrap_or_else(|_| {
            let last = self.last.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
            last.as_ref().expect("a file is only kept once it was read").0.clone()
        })
    }

    /// Whether the role of the token forbids sessions.
    pub fn reads_only(&self) -> bool {
        let token = &self.newest().token;
        token.starts_with("pxt1.read.") || token.starts_with("pxt1.app.")
    }

    /// Records the leader for the clients that share this file.
    pub fn tell(&self, leader: &Server) {
        *self.leader.lock().unwrap_or_else(|poisoned| poisoned.into_inner()) = Some((leader.clone(), Instant::now()));
    }

    /// Returns the leader, if a client has found it after `since`.
    pub fn leader(&self, since: Instant) -> Option<Server> {
        let leader = self.leader.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        leader.as_ref().filter(|(_, found)| *found >= since).map(|(server, _)| server.clone())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(unix)]
type Stamp = (u64, i64, i64, u64, u32);
#[cfg(not(unix))]
type Stamp = (Option<std::time::SystemTime>, u64);

#[cfg(unix)]
fn stamp(found: &Metadata) -> Stamp {
    use std::os::unix::fs::MetadataExt;
    (found.ino(), found.mtime(), found.mtime_nsec(), found.len(), found.mode())
}

#[cfg(not(unix))]
fn stamp(found: &Metadata) -> Stamp {
    (found.modified().ok(), found.len())
}

fn check(path: &Path, found: &Metadata) -> Result<(), String> {
    let path = path.display();
    if !found.is_file() {
        return Err(format!("{path} is not a file"));
    }
    #[cfg(unix)]
    if std::os::unix::fs::PermissionsExt::mode(&found.permissions()) & OTHERS != 0 {
        return Err(format!("{path} is accessible to other users; run: chmod o= {path}"));
    }
    if found.len() > MAX_FILE_BYTES {
        return Err(format!("{path} is too large for a client file"));
    }
    Ok(())
}

/// Decodes UTF-8, removes a byte-order mark and trailing whitespace, and converts line endings to LF.
fn decode(path: &Path, bytes: &[u8]) -> Result<String, String> {
    let text = str::from_utf8(bytes).map_err(|_| format!("{} is not UTF-8 text; save it as UTF-8", path.display()))?;
    let text = text.replace("\r\n", "\n");
    let lines: Vec<&str> = text.trim_start_matches('\u{feff}').split(['\r', '\n']).map(str::trim_end).collect();
    Ok(lines.join("\n"))
}

fn parse(path: &Path, text: &str) -> Result<Identity, String> {
    let path = path.display();
    if text.lines().any(|line| line.trim_start().starts_with("pxk1.")) {
        let how = "\"paxosd key client\" creates a client file from it";
        return Err(format!("{path} contains a cluster key, which is only for nodes; {how}"));
    }
    let is_token = |text: &&str| text.starts_with("pxt1.") && without_secrets(text) == "pxt1.…";
    let token = text.lines().filter_map(|line| line.strip_prefix("token ")).map(str::trim_end).find(is_token);
    let begins = text.lines().any(|line| line == "-----BEGIN CERTIFICATE-----");
    let name = text.lines().filter_map(|line| line.strip_prefix("name ")).map(str::trim_end).find(is_name);
    let Some(token) = token.filter(|_| begins || name.is_some()) else {
        let how = "\"paxosd key client\" writes a line \"token …\" and certificates";
        return Err(format!("{path} is not a client file or is truncated: {how}"));
    };
    Ok(Identity {
        token: token.to_owned(),
        trust: Trust::read(text, name).map_err(|why| format!("the certificates in {path} {why}"))?,
    })
}

fn is_name(text: &&str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

/// Adds the remedy to an authentication error if the client has no credentials.
pub(crate) fn advise(mut why: Problem, own: Option<&ClientFile>) -> Problem {
    let mut words = why.text.split(|c: char| !c.is_ascii_alphanumeric());
    if why.code == NOT_ALLOWED && own.is_none() && words.any(|word| word == "token" || word == "TLS") {
        why.text += &format!("; specify a client file with \"credentials\", {VARIABLE} or --as");
    }
    why
}
