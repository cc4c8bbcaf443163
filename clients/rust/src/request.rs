//! The request metadata that an application receives, and the alarms and calls that it schedules.

use std::cell::RefCell;
use std::env;
use std::panic::panic_any;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::message::{Line, MAX_NUMBER, MAX_VALUE_COST, Received, value_cost};

/// The metadata of a value that is passed to an application.
#[derive(Clone, Copy, Debug)]
pub struct AppRequest<'a> {
    /// The client's session id.
    pub id: u64,
    /// The request number.
    pub no: u64,
    /// The log entry of the value.
    pub entry: u64,
    /// The value as a JSON literal, which [`json::units`](crate::json::units) decodes losslessly. In the
    /// value itself, a lone surrogate from a client in another language becomes U+FFFD.
    pub json: &'a str,
}

/// The request of an application from [`App::with_later`](crate::App::with_later). It can schedule alarms and
/// calls, which are discarded if the handler rejects the value.
#[derive(Debug)]
pub struct TimedRequest<'a> {
    /// The client's session id.
    pub id: u64,
    /// The request number.
    pub no: u64,
    /// The log entry of the value.
    pub entry: u64,
    /// The value as JSON, as in [`AppRequest`].
    pub json: &'a str,
    /// The time at which the value was logged. It is the same on every node and in every replay, and never
    /// decreases. For a read, it is the current time.
    pub time: SystemTime,
    /// The result of a call, in the `later` handler.
    pub called: Option<Called<'a>>,
    /// `None` for a read, which cannot schedule anything.
    actions: Option<RefCell<PendingActions>>,
}

/// The result of an outbound call.
#[derive(Clone, Copy, Debug)]
pub struct Called<'a> {
    /// The name of the call.
    pub name: &'a str,
    /// The outcome of the call.
    pub outcome: Outcome,
    /// The output of the call.
    pub answer: &'a str,
}

/// The outcome of an outbound call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The call succeeded.
    Done,
    /// The call was refused and will not be performed.
    Refused,
    /// The call may have been performed, or may still be.
    Unknown,
}

/// A node rejects a response with more alarms and calls, or with a longer line.
const MAX_ACTIONS: usize = 256;
/// The rest of the line is for the other fields, and for an error in place of the value.
static MAX_ACTION_BYTES: LazyLock<usize> = LazyLock::new(|| line_limit().saturating_sub(512));

/// Returns the node's line limit: `PAXOS_MAX_LINE_BYTES` if it is a positive integer, or else the default.
fn line_limit() -> usize {
    let limit = env::var("PAXOS_MAX_LINE_BYTES").ok().and_then(|text| text.parse().ok());
    limit.filter(|&limit| limit > 0).unwrap_or(1_310_720)
}

/// The panic of an alarm or call that does not fit into the response. The request fails, and its earlier
/// alarms and calls remain in effect.
pub(crate) static ACTION_LIMIT: LazyLock<String> = LazyLock::new(|| {
    format!(
        "one response can have at most {MAX_ACTIONS} alarms and calls, of {} bytes together with its value",
        *MAX_ACTION_BYTES
    )
});

/// The same for a value that exceeds [`MAX_VALUE_COST`].
pub(crate) static VALUE_LIMIT: LazyLock<String> =
    LazyLock::new(|| format!("the value of an alarm or call can have a size of at most {MAX_VALUE_COST}"));

/// The encoded alarms and calls that an application requested while handling one value.
#[derive(Debug, Default)]
struct PendingActions {
    later: Vec<String>,
    call: Vec<String>,
    bytes: usize,
}

impl<'a> TimedRequest<'a> {
    pub(crate) fn new(message: &'a Received) -> Self {
        let outcome = match &*message.outcome {
            "done" => Outcome::Done,
            "refused" => Outcome::Refused,
            _ => Outcome::Unknown,
        };
        let called = Called { name: &message.called, outcome, answer: &message.answer };
        Self {
            id: message.id,
            no: message.no,
            entry: message.entry,
            json: if message.json.is_empty() { "\"\"" } else { message.json },
            time: UNIX_EPOCH + Duration::from_millis(message.time_ms),
            called: (!message.called.is_empty()).then_some(called),
            actions: (!message.read).then(RefCell::default),
        }
    }

    pub(crate) fn untimed(&self) -> AppRequest<'a> {
        AppRequest { id: self.id, no: self.no, entry: self.entry, json: self.json }
    }

    /// Schedules an alarm that passes `value` to the `later` handler at the given time, or immediately if
    /// that is in the past. An existing alarm with the same value is rescheduled. `None` cancels it.
    ///
    /// # Panics
    ///
    /// In a read, or if one response has more than 256 alarms and calls or they or their values exceed
    /// the node's limits on size. The latter fails only the request.
    pub fn later(&self, value: &str, at: impl Into<Option<SystemTime>>) {
        let alarm = Line::inner().text("value", value).number("at_ms", milliseconds(at.into()));
        self.schedule(|actions| &mut actions.later, value, alarm);
    }

    /// Makes the leader perform the call configured by `--call NAME=…` with `value`. The `later` handler
    /// receives the result. After `until`, the outcome is unknown. `None` sets no limit.
    ///
    /// # Panics
    ///
    /// In a read, or if one response has more than 256 alarms and calls or they or their values exceed
    /// the node's limits on size. The latter fails only the request.
    pub fn call(&self, name: &str, value: &str, until: impl Into<Option<SystemTime>>) {
        let call = Line::inner().text("name", name).text("value", value);
        self.schedule(|actions| &mut actions.call, value, call.number("until_ms", milliseconds(until.into())));
    }

    fn schedule(&self, list: impl FnOnce(&mut PendingActions) -> &mut Vec<String>, value: &str, action: Line) {
        let actions =
            self.actions.as_ref().expect("`later` and `call` are allowed only while a value is handled, not in a read");
        if 6 * value.len() > MAX_VALUE_COST && value_cost(value) > MAX_VALUE_COST {
            panic_any(VALUE_LIMIT.as_str());
        }
        let mut actions = actions.borrow_mut();
        let count = actions.later.len() + actions.call.len();
        let action = action.close();
        let bytes = actions.bytes + action.len() + 1;
        if count == MAX_ACTIONS || bytes > *MAX_ACTION_BYTES {
            panic_any(ACTION_LIMIT.as_str());
        }
        actions.bytes = bytes;
        list(&mut actions).push(action);
    }

    /// Adds the value, the alarms and the calls to the response. An error replaces a value that would make the
    /// node reject the alarms and calls.
    pub(crate) fn add_to(self, answer: Line, value: &str) -> Line {
        let PendingActions { later, call, bytes } = self.actions.map(RefCell::into_inner).unwrap_or_default();
        let answer = if bytes > 0 && bytes + crate::json::quote(value).len() > *MAX_ACTION_BYTES {
            answer.text("value", &format!("error: {}", *ACTION_LIMIT))
        } else {
            answer.text("value", value)
        };
        answer.list("later", &later).list("call", &call)
    }
}

/// Converts a time for the wire, rounding up so that nothing fires early. Only `None` yields 0, which means
/// no time.
fn milliseconds(at: Option<SystemTime>) -> u64 {
    let Some(at) = at else { return 0 };
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    // Clamp to the largest integer that a message can carry.
    u64::try_from(since.as_nanos().div_ceil(1_000_000)).map_or(MAX_NUMBER, |whole| whole.clamp(1, MAX_NUMBER))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(message: &Received, handle: impl FnOnce(&TimedRequest)) -> String {
        let request = TimedRequest::new(message);
        handle(&request);
        request.add_to(Line::new(14), "").end()
    }

    #[test]
    fn times_are_rounded_up_and_long_ago_is_no_missing_time() {
        let message = Received { time_ms: 1000, ..Received::default() };
        let said = answer(&message, |request| {
            request.later("a", request.time + Duration::from_nanos(1));
            request.later("b", UNIX_EPOCH - Duration::from_secs(1));
            request.later("c", None);
            request.call("pay", "d", UNIX_EPOCH);
        });
        let later = r#"[{"value":"a","at_ms":1001},{"value":"b","at_ms":1},{"value":"c"}]"#;
        let call = r#"[{"name":"pay","value":"d","until_ms":1}]"#;
        assert_eq!(said, format!("{{\"type\":14,\"later\":{later},\"call\":{call}}}\n"));
    }

    #[test]
    #[should_panic(expected = "not in a read")]
    fn nothing_can_be_asked_for_in_a_read() {
        answer(&Received { read: true, ..Received::default() }, |request| request.later("a", None));
    }
}
