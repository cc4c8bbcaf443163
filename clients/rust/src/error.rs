use std::fmt;

/// The outcome of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Certainty {
    /// It was not executed and never will be.
    Definite,
    /// It may have been executed, or may still be. [`Client::outcome`](crate::Client::outcome) resolves this.
    Unknown,
    /// It was executed, but its response is unavailable.
    Executed,
}

impl fmt::Display for Certainty {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(match self {
            Self::Definite => "definite",
            Self::Unknown => "unknown",
            Self::Executed => "executed",
        })
    }
}

/// The identity and value of a request, sufficient to retry it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Asked {
    /// The session id, or 0 if the request was never numbered.
    pub id: u64,
    /// The request number.
    pub no: u64,
    /// The value of the request.
    pub value: String,
    /// For a query, the entry that was requested.
    pub entry: Option<u64>,
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// Whether the request was executed.
    pub certainty: Certainty,
    /// A node's code, such as `no-leader`, or `unreachable`, `closed`, `cancelled`, `session-lost` or `timeout`.
    pub code: String,
    /// A human-readable description.
    pub text: String,
    /// The information needed to retry the request.
    pub asked: Asked,
}

impl Error {
    /// Whether the request was not executed and never will be.
    pub fn is_definite(&self) -> bool {
        self.certainty == Certainty::Definite
    }

    /// Whether the request may have been executed. See [`outcome`](crate::Client::outcome).
    pub fn is_unknown(&self) -> bool {
        self.certainty == Certainty::Unknown
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.code)?;
        if self.text.is_empty() { Ok(()) } else { write!(f, ": {}", self.text) }
    }
}

impl std::error::Error for Error {}

/// An error that prevents a client or an application from running: an invalid server address or client file,
/// an unreachable node, or a failed handler. The message includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FatalError(pub(crate) String);

impl fmt::Display for FatalError {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for FatalError {}

/// An error code with a human-readable text.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub code: String,
    pub text: String,
}

/// The local error code for a node that could not be reached.
pub(crate) const UNREACHABLE: &str = "unreachable";
/// The error code for a missing or invalid token.
pub(crate) const NOT_ALLOWED: &str = "not-allowed";

impl Problem {
    pub fn new(code: &str, text: impl Into<String>) -> Self {
        Self { code: code.to_owned(), text: text.into() }
    }

    pub fn unreachable(text: impl Into<String>) -> Self {
        Self::new(UNREACHABLE, text)
    }

    /// Splits the `error` field of an Error message, which has the form `code: text`.
    pub fn read(error: &str) -> Self {
        let (code, text) = error.split_once(':').unwrap_or((error, ""));
        Self::new(code.trim(), text.trim())
    }

    /// Whether the error ends the session.
    pub fn ends_session(&self) -> bool {
        matches!(&*self.code, "no-such-session" | "session-expired" | "session-taken-over")
    }

    /// Whether the request is retried on the same connection after a delay.
    pub fn is_transient(&self) -> bool {
        matches!(&*self.code, "overloaded" | "too-many-requests" | "timeout" | "app-left")
    }

    /// Whether the error concerns the node rather than the request, which is then retried on another node.
    pub fn concerns_node(&self) -> bool {
        matches!(&*self.code, "no-leader" | "leadership-lost" | "stopping" | "not-connected")
    }

    /// Returns the certainty of a node's error code (spec.md, "Errors"). An unlisted code is treated as
    /// unknown.
    pub fn certainty(&self) -> Certainty {
        match &*self.code {
            "malformed"
            | "line-too-long"
            | "not-allowed"
            | "not-connected"
            | "foreign-id"
            | "value-too-large"
            | "too-many-requests"
            | "too-many-connections"
            | "overloaded"
            | "no-leader"
            | "no-such-session"
            | "number-reused"
            | "idle"
            | "change-refused"
            | "skipped" => Certainty::Definite,
            "answer-too-large" | "answer-forgotten" => Certainty::Executed,
            _ => Certainty::Unknown,
        }
    }

    /// Returns the certainty of an error for a request that may have been sent before. A definite error
    /// applies only to the last attempt, unless another value has used the number or the entry was skipped,
    /// which rules out all attempts.
    pub fn certainty_after(&self, doubt: bool) -> Certainty {
        match self.certainty() {
            Certainty::Definite if doubt && self.code != "number-reused" && self.code != "skipped" => {
                Certainty::Unknown
            }
            known => known,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.text)
    }
}

/// Returns the message of an OS error without its number.
pub(crate) fn reason_of(error: &std::io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// spec.md is the reference for all languages. Another test compares it with the codes of the server.
    #[test]
    fn codes_are_those_of_the_contract() {
        let Ok(contract) = std::fs::read_to_string("../../spec.md") else { return };
        let mut rows = 0;
        for line in contract.lines() {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            let [_, code, certainty @ ("definite" | "unknown" | "executed"), ..] = cells[..] else { continue };
            let code = code.trim_matches('`');
            assert_eq!(Problem::new(code, "").certainty().to_string(), certainty, "{code}");
            rows += 1;
        }
        assert!(rows >= 24, "only {rows} codes were found");
    }
}
