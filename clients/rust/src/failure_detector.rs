use std::time::{Duration, Instant};

use crate::event_loop::{Alarm, AlarmId, EventLoop, Limits};

/// The reaction to a node that is unresponsive while requests are pending.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Act {
    Nothing,
    /// Ping the node.
    Ask,
    /// The ping timed out: try other servers concurrently.
    Doubt,
    /// The suspected node has responded.
    Trust,
    /// No request has received a response for too long, whether or not pings did.
    GiveUp,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Calm,
    Asked,
    Suspect,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Input {
    Nothing,
    Pong,
    Answers,
}

/// Decay factor of the ping timeout, applied at each check that finds responses.
const RECOVERY: f64 = 0.99;

/// Detects an unresponsive node while requests are in flight on one connection (clients/README.md, "Client").
/// A node with a slow application still responds to pings, but a crashed or partitioned node does not. Time
/// counts only while a request is pending, and accumulates across cancelled requests.
pub(crate) struct FailureDetector {
    limits: Limits,
    /// The ping timeout. Each false suspicion doubles it.
    ping_timeout: Duration,
    /// The idle time before a ping. It doubles each time a ping succeeds while requests get no response.
    pause: Duration,
    /// Time since the last response.
    silent: Duration,
    stage: Stage,
    input: Input,
    /// The current check interval and its elapsed part.
    look: Duration,
    passed: Duration,
    /// The start of the current interval, while the detector is running.
    begun: Option<Instant>,
    alarm: Option<AlarmId>,
}

impl FailureDetector {
    pub fn new(limits: Limits) -> Self {
        let mut detector = Self {
            limits,
            ping_timeout: limits.beside,
            pause: limits.beside,
            silent: Duration::ZERO,
            stage: Stage::Calm,
            input: Input::Nothing,
            look: Duration::ZERO,
            passed: Duration::ZERO,
            begun: None,
            alarm: None,
        };
        detector.enter(Stage::Calm);
        detector
    }

    /// Called when requests are in flight.
    pub fn begin(&mut self, event_loop: &mut EventLoop) -> Act {
        if self.begun.is_some() {
            return Act::Nothing;
        }
        self.run(event_loop);
        if self.stage == Stage::Suspect { Act::Doubt } else { Act::Nothing }
    }

    /// Called when no request is in flight.
    pub fn end(&mut self, event_loop: &mut EventLoop) {
        if let Some(begun) = self.begun.take() {
            event_loop.cancel(&mut self.alarm);
            self.passed = self.look.min(self.passed + begun.elapsed());
        }
    }

    /// Records a ping response or any other message from the node.
    pub fn receive(&mut self, what: Input, event_loop: &mut EventLoop) -> Act {
        if self.input != Input::Answers {
            self.input = what;
        }
        let is_false_alarm = self.stage == Stage::Suspect;
        let is_far_off = what == Input::Answers && self.pause > self.ping_timeout;
        if !is_false_alarm && !is_far_off {
            return Act::Nothing;
        }
        if is_false_alarm {
            self.ping_timeout = self.ping_timeout.saturating_mul(2);
        }
        let was_watching = self.begun.is_some();
        self.end(event_loop);
        self.check(self.passed);
        if was_watching {
            self.run(event_loop);
        }
        if is_false_alarm { Act::Trust } else { Act::Nothing }
    }

    /// Performs the periodic check.
    pub fn look(&mut self, event_loop: &mut EventLoop) -> Act {
        self.begun = None;
        self.alarm = None;
        let act = self.check(self.look);
        if self.silent < self.limits.silence {
            self.run(event_loop);
        }
        act
    }

    fn run(&mut self, event_loop: &mut EventLoop) {
        self.begun = Some(Instant::now());
        let left = if self.look == Duration::MAX { self.look } else { self.look - self.passed };
        self.alarm = event_loop.after(left, Alarm::Check);
    }

    /// Evaluates the input since the last check and returns the action to take.
    fn check(&mut self, passed: Duration) -> Act {
        let (input, stage) = (self.input, self.stage);
        self.input = Input::Nothing;
        self.silent = if input == Input::Answers { Duration::ZERO } else { self.silent.saturating_add(passed) };
        if self.silent >= self.limits.silence {
            return Act::GiveUp;
        }
        match input {
            Input::Answers => {
                if self.ping_timeout != Duration::MAX {
                    self.ping_timeout = self.ping_timeout.mul_f64(RECOVERY).max(self.limits.beside);
                }
                self.pause = self.ping_timeout;
            }
            Input::Pong => self.pause = self.pause.saturating_mul(2),
            Input::Nothing => {
                let is_calm = stage == Stage::Calm;
                self.enter(if is_calm { Stage::Asked } else { Stage::Suspect });
                return if is_calm { Act::Ask } else { Act::Doubt };
            }
        }
        self.enter(Stage::Calm);
        Act::Nothing
    }

    fn enter(&mut self, stage: Stage) {
        self.stage = stage;
        self.passed = Duration::ZERO;
        let wait = match stage {
            Stage::Calm => self.pause,
            Stage::Asked => self.ping_timeout,
            Stage::Suspect => Duration::MAX,
        };
        let left = if self.limits.silence == Duration::MAX { Duration::MAX } else { self.limits.silence - self.silent };
        self.look = wait.min(left);
    }
}
