//! Messages between a node and its clients and applications (spec.md, "Messages").

use std::collections::BTreeMap;
use std::fmt::Write;

use serde_json::value::RawValue;

use crate::json::{quote, unquote};

/// Maximum length of a line from a node. A longer line is a protocol error.
pub(crate) const MAX_LINE_BYTES: usize = 16 << 20;
/// The largest value that a cluster accepts, as measured by [`value_cost`].
pub const MAX_VALUE_COST: usize = 1 << 20;
/// Values with more UTF-16 units are large. A node reads no second large value from a connection until it has
/// responded to the first.
const LARGE_LENGTH: usize = 65_034;
/// The largest integer in the protocol.
pub(crate) const MAX_NUMBER: u64 = (1 << 53) - 1;
/// An entry that no log ever reaches.
const BEYOND_ALL_ENTRIES: u64 = MAX_NUMBER;

/// Types of messages.
pub(crate) mod kind {
    pub const CLIENT_REQUEST: u64 = 7;
    pub const CLIENT_RESPONSE: u64 = 8;
    pub const CLIENT_REDIRECT: u64 = 9;
    pub const CLIENT_CONN: u64 = 10;
    pub const CLIENT_CONNECT_REQUEST: u64 = 11;
    pub const LOG_RESPONSE: u64 = 12;
    pub const CLIENT_APP: u64 = 13;
    pub const APP_RESPONSE: u64 = 14;
    pub const ERROR: u64 = 16;
}

/// A decoded message, flattened. Absent fields have their zero value.
#[derive(Debug, Default)]
pub(crate) struct Received<'a> {
    pub kind: u64,
    pub id: u64,
    pub no: u64,
    pub noset: bool,
    pub entry: u64,
    pub value: String,
    /// The value as a JSON literal with its quotes. Empty if absent.
    pub json: &'a str,
    /// Marks a read-only request or its response. Neither has a log entry.
    pub read: bool,
    /// The response is sent again whenever it changes.
    pub watch: bool,
    /// The path of the snapshot to save or load.
    pub save: String,
    pub load: String,
    /// The token to commit.
    pub commit: String,
    pub error: String,
    pub leaderaddress: String,
    pub leaderport: String,
    /// The leader's IP address, if `leaderaddress` is a host name.
    pub leaderhost: String,
    /// The member addresses, if they have changed.
    pub members: String,
    /// In a ClientConn: the cluster name.
    pub cluster: String,
    /// In a LogResponse: the time at which the value was logged, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Marks an alarm or a call result. A call result also has the call's name, outcome and output.
    pub later: bool,
    pub called: String,
    pub outcome: String,
    pub answer: String,
}

/// The members of an object. Their values stay encoded, because `serde_json` rejects a string with a lone
/// surrogate, which an older log can contain.
type Fields<'a> = BTreeMap<String, &'a RawValue>;

impl<'a> Received<'a> {
    /// Decodes a line, which may contain several messages.
    pub fn read_all(line: &'a str) -> Result<Vec<Self>, String> {
        let objects = serde_json::Deserializer::from_str(line).into_iter::<Fields>();
        let messages: Option<_> = objects.map(|fields| Self::read(&fields.ok()?)).collect();
        messages.ok_or_else(|| format!("not a valid message: {}", line.chars().take(80).collect::<String>()))
    }

    fn read(fields: &Fields<'a>) -> Option<Self> {
        let mut message = Self::default();
        for (name, raw) in fields {
            let json = raw.get();
            match &**name {
                "type" => message.kind = number(json)?,
                "request" => message.read_request(json)?,
                "value" => (message.value, message.json) = (unquote(json)?, json),
                "read" => message.read = json.parse().ok()?,
                "watch" => message.watch = json.parse().ok()?,
                "save" => message.save = unquote(json)?,
                "load" => message.load = unquote(json)?,
                "commit" => message.commit = unquote(json)?,
                "error" => message.error = unquote(json)?,
                "leaderaddress" => message.leaderaddress = unquote(json)?,
                "leaderport" => message.leaderport = unquote(json)?,
                "leaderhost" => message.leaderhost = unquote(json)?,
                "members" => message.members = unquote(json)?,
                "cluster" => message.cluster = unquote(json)?,
                "time_ms" => message.time_ms = number(json)?,
                "later" => message.later = json.parse().ok()?,
                "called" => message.called = unquote(json)?,
                "outcome" => message.outcome = unquote(json)?,
                "answer" => message.answer = unquote(json)?,
                _ => (),
            }
        }
        // This takes precedence over the entry in `request`.
        if let Some(entry) = fields.get("entry") {
            message.entry = number(entry.get())?;
        }
        Some(message)
    }

    fn read_request(&mut self, json: &str) -> Option<()> {
        for (name, raw) in serde_json::from_str::<Fields>(json).ok()? {
            match &*name {
                "id" => self.id = number(raw.get())?,
                "no" => self.no = number(raw.get())?,
                "noset" => self.noset = raw.get().parse().ok()?,
                "entry" => self.entry = number(raw.get())?,
                _ => (),
            }
        }
        Some(())
    }

    /// Whether this is the response to a [`ping`].
    pub fn is_pong(&self) -> bool {
        self.no == 0 && self.noset && self.entry == BEYOND_ALL_ENTRIES
    }
}

fn number(json: &str) -> Option<u64> {
    json.parse().ok().filter(|&number| number <= MAX_NUMBER)
}

/// A message builder. Zero values are omitted.
pub(crate) struct Line(String);

impl Line {
    pub fn new(kind: u64) -> Self {
        Self(format!("{{\"type\":{kind}"))
    }

    /// Starts a nested object.
    pub fn inner() -> Self {
        Self("{".to_owned())
    }

    fn name(&mut self, name: &str) -> &mut String {
        let comma = if self.0.ends_with('{') { "" } else { "," };
        let _ = write!(self.0, "{comma}\"{name}\":");
        &mut self.0
    }

    pub fn number(mut self, name: &str, number: u64) -> Self {
        if number > 0 {
            let _ = write!(self.name(name), "{number}");
        }
        self
    }

    pub fn truth(mut self, name: &str, truth: bool) -> Self {
        if truth {
            self.name(name).push_str("true");
        }
        self
    }

    pub fn text(mut self, name: &str, text: &str) -> Self {
        if !text.is_empty() {
            self.name(name).push_str(&quote(text));
        }
        self
    }

    /// Adds the `request` object, whose fields `fill` provides.
    pub fn request(mut self, fill: impl FnOnce(Self) -> Self) -> Self {
        self.name("request").push('{');
        self = fill(self);
        self.0.push('}');
        self
    }

    /// Adds a list of encoded objects.
    pub fn list(mut self, name: &str, objects: &[String]) -> Self {
        if !objects.is_empty() {
            let _ = write!(self.name(name), "[{}]", objects.join(","));
        }
        self
    }

    pub fn close(mut self) -> String {
        self.0.push('}');
        self.0
    }

    pub fn end(self) -> String {
        self.close() + "\n"
    }
}

/// A ping: a query for an entry that cannot exist. Any node rejects it immediately, even while other requests
/// wait (spec.md, "Responses").
pub(crate) fn ping() -> Line {
    Line::new(kind::CLIENT_REQUEST).request(|line| line.truth("noset", true).number("entry", BEYOND_ALL_ENTRIES))
}

/// Returns the worst-case length of a value as JSON text (spec.md, "Maximum value size"). Each UTF-16 unit
/// counts two for quotes, backslashes and slashes, six for control characters, `<`, `>`, `&` and non-ASCII
/// characters, and one otherwise.
pub fn value_cost(value: &str) -> usize {
    let cost = |character| match character {
        '"' | '\\' | '/' => 2,
        '<' | '>' | '&' => 6,
        ' '..='~' => 1,
        _ => 6 * char::len_utf16(character),
    };
    value.chars().map(cost).sum()
}

/// Whether a value is large.
pub(crate) fn is_long(value: &str) -> bool {
    value.len() > LARGE_LENGTH && value.encode_utf16().count() > LARGE_LENGTH
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_messages_on_a_line_are_read() {
        let line =
            r#" {"type":8,"more":[{"a":[1,-2.5e3,null]},"}{"],"request":{"id":7,"no":2,"x":{}},"value":"}{\""} {}"#;
        let messages = Received::read_all(line).unwrap();
        assert_eq!(messages.len(), 2);
        assert_eq!((messages[0].kind, messages[0].id, messages[0].no), (8, 7, 2));
        assert_eq!((&*messages[0].value, messages[0].json), ("}{\"", r#""}{\"""#));
        assert_eq!(messages[1].kind, 0);
    }

    #[test]
    fn what_is_no_message_is_refused() {
        let deep = "[".repeat(100_000);
        for line in [
            "x",
            "{",
            "{}}",
            "{}x",
            "[]",
            "null",
            "1",
            "\"a\"",
            r#"{"type":"8"}"#,
            r#"{"type":1.5}"#,
            r#"{"type":-1}"#,
            r#"{"request":[]}"#,
            r#"{"value":1}"#,
            r#"{"request":{"id":9007199254740992}}"#,
            r#"{} {"entry":null}"#,
            r#"{"a":1,}"#,
            r#"{"a":}"#,
            r#"{,"a":1}"#,
            r#"{"a":"#,
            &format!("{{\"a\":{deep}"),
        ] {
            assert!(Received::read_all(line).is_err(), "{line:.80}");
        }
    }

    #[test]
    fn zeros_are_left_out() {
        let line =
            Line::new(7).request(|line| line.number("id", 0).number("no", 3).text("value", "a\"")).truth("read", false);
        assert_eq!(line.end(), "{\"type\":7,\"request\":{\"no\":3,\"value\":\"a\\\"\"}}\n");
    }
}
