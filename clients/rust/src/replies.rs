//! Handles the messages from the connected node and completes requests (clients/README.md, "Client").

use crate::Certainty;
use crate::core::{Core, queued};
use crate::error::Problem;
use crate::failure_detector::{Act, Input};
use crate::leader_finder::redirect_of;
use crate::message::{Received, kind};
use crate::pending::Pending;
use crate::ticket::Ticket;

impl Core {
    pub(crate) fn take(&mut self, message: Received) {
        let is_pong = message.is_pong();
        let input = if is_pong { Input::Pong } else { Input::Answers };
        let act = self.detector.as_mut().map_or(Act::Nothing, |detector| detector.receive(input, &mut self.event_loop));
        self.act(act);
        match message.kind {
            _ if is_pong => (),
            kind::CLIENT_RESPONSE => self.answered(message),
            kind::ERROR => self.refused(&message),
            kind::CLIENT_REDIRECT => {
                if let Ok(leader) = redirect_of(&message) {
                    self.finder.prefer(leader);
                }
                self.lost(Problem::unreachable("the node is no longer the leader"));
            }
            _ => (),
        }
    }

    fn answered(&mut self, message: Received) {
        let at = self.find(&message);
        self.throttle.responded(at.is_none());
        let Some(at) = at else { return };
        self.finder.succeeded();
        self.numbered.remove(at).resolve(message, &mut self.event_loop);
        self.settled();
    }

    /// Whether a message refers to another session.
    fn is_foreign(&self, message: &Received) -> bool {
        message.id > 0 && self.session.is_none_or(|session| session.id != message.id)
    }

    /// Finds the request that a message refers to. A query response may carry the number of the request that
    /// it found.
    fn find(&self, message: &Received) -> Option<usize> {
        let is_meant = |pending: &Pending| {
            pending.asked.no == message.no && pending.in_flight && pending.is_query() == message.noset
        };
        let is_found = |pending: &Pending| pending.in_flight && pending.asked.entry == Some(message.entry);
        let is_foreign = self.is_foreign(message);
        let meant = if is_foreign { None } else { self.numbered.iter().position(is_meant) };
        meant.or_else(|| self.numbered.iter().position(is_found).filter(|_| message.noset || is_foreign))
    }

    fn refused(&mut self, message: &Received) {
        let why = Problem::read(&message.error);
        let at = match message.no {
            0 => self.only_one_in_flight(&why),
            no => self.numbered.iter().position(|pending| pending.asked.no == no),
        };
        let Some(at) = at.filter(|_| !self.is_foreign(message)) else {
            if message.no == 0 {
                self.connection_refused(why);
            }
            return;
        };
        let pending = &mut self.numbered[at];
        let was_sent_once = !pending.doubt;
        pending.refused(why.clone());
        if why.concerns_node() {
            return self.lost(why);
        }
        if why.is_transient() {
            pending.ask_later(&mut self.event_loop);
            return self.watch();
        }
        self.is_retiring |= why.ends_session();
        let mut pending = self.numbered.remove(at);
        // An expired session executes nothing, so a request that was sent only once moves to the next
        // session, ahead of all later requests.
        if why.ends_session() && (pending.is_read || was_sent_once && why.code != "session-taken-over") {
            pending.renumbered(&mut self.event_loop);
            let place = self.waiting.iter().position(|other| other.key > pending.key);
            self.waiting.insert(place.unwrap_or(self.waiting.len()), pending);
        } else {
            let certainty = why.certainty_after(pending.doubt);
            pending.reject(certainty, &why, &mut self.event_loop);
        }
        self.settled();
    }

    /// The error for a malformed request has no number, but is unambiguous if only one request is in flight.
    fn only_one_in_flight(&self, why: &Problem) -> Option<usize> {
        let mut in_flight = (0..self.numbered.len()).filter(|&at| self.numbered[at].in_flight);
        let only = in_flight.next().filter(|_| in_flight.next().is_none());
        only.filter(|_| matches!(&*why.code, "malformed" | "line-too-long" | "value-too-large"))
    }

    fn connection_refused(&mut self, why: Problem) {
        // If one node is known under two addresses, this client's own later handshake may have taken the
        // session over.
        let is_own = why.code == "session-taken-over" && self.finder.has_rivals();
        if let Some((_, server)) = &self.connection {
            self.finder.note(server, why.clone());
        }
        self.disconnect();
        if why.ends_session() && !is_own {
            self.lose_session(&why);
        }
        self.pump();
    }

    /// Fails the requests that may have been executed in the lost session. The others move to the next
    /// session.
    pub(crate) fn lose_session(&mut self, why: &Problem) {
        self.session = None;
        self.is_retiring = false;
        for mut pending in std::mem::take(&mut self.numbered).into_iter().rev() {
            if pending.doubt && !pending.is_query() {
                pending.reject(Certainty::Unknown, why, &mut self.event_loop);
            } else {
                pending.renumbered(&mut self.event_loop);
                self.waiting.push_front(pending);
            }
        }
    }

    /// Lets other requests proceed after one has completed.
    pub(crate) fn settled(&mut self) {
        if self.is_retiring && self.numbered.is_empty() {
            self.disconnect();
            self.session = None;
            self.is_retiring = false;
        }
        self.pump();
    }

    /// Fails one caller of a request. When no caller remains, the request is discarded and frees its slot.
    pub(crate) fn dismiss(&mut self, key: u64, ticket: &Ticket, certainty: Certainty, why: &Problem) {
        let mut all = self.numbered.iter_mut().chain(&mut self.waiting);
        let Some(pending) = all.find(|pending| pending.key == key) else { return };
        ticket.settle(Err(pending.error(certainty, why)));
        if pending.tickets.is_empty() {
            pending.stop_alarms(&mut self.event_loop);
            self.numbered.retain(|pending| pending.key != key);
            self.waiting.retain(|pending| pending.key != key);
            self.settled();
        }
    }

    pub(crate) fn reject_all(&mut self, why: &Problem) {
        for pending in self.numbered.drain(..).chain(self.waiting.drain(..)) {
            let certainty = if pending.doubt { Certainty::Unknown } else { Certainty::Definite };
            pending.reject(certainty, why, &mut self.event_loop);
        }
    }

    /// Handles the timeout of one caller.
    pub(crate) fn expire(&mut self, key: u64) {
        // Without a connection, the queue shows an outage and not an overload.
        let queued = if self.connection.is_some() { self.waiting.len() } else { 0 };
        let mut all = self.numbered.iter_mut().chain(&mut self.waiting);
        let Some(pending) = all.find(|pending| pending.key == key) else { return };
        let Some(ticket) = pending.take_late() else { return };
        let limit_ms = ticket.limit_ms;
        self.throttle.timed_out(limit_ms, pending.in_flight, queued);
        if pending.doubt || pending.in_flight {
            let trouble = self.trouble().map_or(String::new(), |trouble| format!("; {trouble}"));
            let why = Problem::new("timeout", format!("no response within {limit_ms} ms{trouble}"));
            self.dismiss(key, &ticket, Certainty::Unknown, &why);
        } else {
            let mut why = pending.refusal.clone().unwrap_or_else(|| self.why_unsent());
            why.text += &format!(" (timed out after {limit_ms} ms)");
            self.dismiss(key, &ticket, Certainty::Definite, &why);
        }
    }

    fn why_unsent(&self) -> Problem {
        if self.connection.is_some() {
            return queued();
        }
        self.trouble().unwrap_or_else(|| Problem::unreachable("no server responded"))
    }
}
