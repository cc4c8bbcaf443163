use crate::error::Problem;
use crate::event_loop::{Alarm, AlarmId, EventLoop, backoff};
use crate::message::{Line, Received, is_long, kind};
use crate::ticket::Ticket;
use crate::{Answer, Asked, Certainty, Error};

/// The state of a request from submission to response.
pub(crate) struct Pending {
    /// Identifies the request in alarms. Keys increase in submission order.
    pub key: u64,
    pub asked: Asked,
    /// A read changes nothing, so its outcome is never unknown and it can be retried in any session.
    pub is_read: bool,
    /// Whether the value is large.
    pub is_long: bool,
    /// The waiting callers. There are several if the outcome was requested while the request was pending.
    pub tickets: Vec<Ticket>,
    /// A retry of an earlier request, with a number below those of the current requests.
    pub is_old: bool,
    /// Sent on the current connection and awaiting a response.
    pub in_flight: bool,
    /// An earlier attempt may have been executed, so the rejection of a later attempt is not definite.
    pub doubt: bool,
    /// The last error, reported if every attempt was rejected.
    pub refusal: Option<Problem>,
    /// The timeout alarms of the tickets.
    expiries: Vec<AlarmId>,
    /// The alarm that ends the retry backoff.
    retry: Option<AlarmId>,
    retries: usize,
}

impl Pending {
    pub fn new(asked: Asked, is_read: bool, ticket: Ticket, event_loop: &mut EventLoop) -> Self {
        let mut pending = Self {
            key: event_loop.next_number(),
            is_long: is_long(&asked.value),
            asked,
            is_read,
            tickets: Vec::new(),
            is_old: false,
            in_flight: false,
            doubt: false,
            refusal: None,
            expiries: Vec::new(),
            retry: None,
            retries: 0,
        };
        pending.join(ticket, event_loop);
        pending
    }

    /// Attaches a caller, with its own timeout, to the request.
    pub fn join(&mut self, mut ticket: Ticket, event_loop: &mut EventLoop) {
        let left = ticket.left();
        // Round up to the timeout as it was given.
        ticket.limit_ms = left.as_micros().div_ceil(1000);
        self.expiries.extend(event_loop.after(left, Alarm::Expire(self.key)));
        self.tickets.push(ticket);
    }

    /// Removes and returns an expired ticket.
    pub fn take_late(&mut self) -> Option<Ticket> {
        let late = self.tickets.iter().position(|ticket| ticket.left().is_zero())?;
        Some(self.tickets.remove(late))
    }

    pub fn is_query(&self) -> bool {
        self.asked.entry.is_some()
    }

    pub fn is_backing_off(&self) -> bool {
        self.retry.is_some()
    }

    /// Encodes the request and marks it as in flight.
    pub fn send(&mut self) -> Line {
        self.in_flight = true;
        let Asked { id, no, value, entry } = &self.asked;
        let fill = |line: Line| {
            let line = line.number("id", *id).number("no", *no);
            match entry {
                Some(entry) => line.truth("noset", true).number("entry", *entry),
                None => line.text("value", value),
            }
        };
        Line::new(kind::CLIENT_REQUEST).request(fill).truth("read", self.is_read)
    }

    pub fn resolve(mut self, message: Received, event_loop: &mut EventLoop) {
        self.stop_alarms(event_loop);
        let answer = Answer { value: message.value, entry: message.entry, id: self.asked.id, no: self.asked.no };
        for ticket in &self.tickets {
            ticket.settle(Ok(answer.clone()));
        }
    }

    pub fn reject(mut self, certainty: Certainty, why: &Problem, event_loop: &mut EventLoop) {
        self.stop_alarms(event_loop);
        let error = self.error(certainty, why);
        for ticket in &self.tickets {
            ticket.settle(Err(error.clone()));
        }
    }

    pub fn error(&self, certainty: Certainty, why: &Problem) -> Error {
        let is_harmless = self.is_read && certainty == Certainty::Unknown;
        Error {
            certainty: if is_harmless { Certainty::Definite } else { certainty },
            code: why.code.clone(),
            text: why.text.clone(),
            asked: self.asked.clone(),
        }
    }

    pub fn refused(&mut self, why: Problem) {
        self.in_flight = false;
        self.doubt |= why.certainty() != Certainty::Definite && !self.is_read;
        self.refusal = Some(why);
    }

    /// Records a lost connection. A request in flight may have arrived, and can be retried immediately on the
    /// next connection.
    pub fn disconnected(&mut self, event_loop: &mut EventLoop) {
        self.doubt |= self.in_flight && !self.is_read;
        self.in_flight = false;
        event_loop.cancel(&mut self.retry);
    }

    /// Resets the request for a new session.
    pub fn renumbered(&mut self, event_loop: &mut EventLoop) {
        self.disconnected(event_loop);
        (self.asked.id, self.asked.no) = (0, 0);
        (self.is_old, self.doubt) = (false, false);
    }

    pub fn ask_later(&mut self, event_loop: &mut EventLoop) {
        event_loop.cancel(&mut self.retry);
        self.retry = event_loop.after(backoff(self.retries), Alarm::Retry(self.key));
        self.retries += 1;
    }

    /// Ends the retry backoff.
    pub fn rested(&mut self) {
        self.retry = None;
    }

    pub fn stop_alarms(&mut self, event_loop: &mut EventLoop) {
        for expiry in self.expiries.drain(..) {
            event_loop.cancel(&mut Some(expiry));
        }
        event_loop.cancel(&mut self.retry);
    }
}
