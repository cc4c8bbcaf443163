use std::time::{Duration, Instant};

use crate::world::{Alarm, AlarmId, Limits, World};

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
    Doubted,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Heard {
    Nothing,
    Life,
    Answers,
}

/// Decay factor of the ping timeout, applied at each check that finds responses.
const RECOVERY: f64 = 0.99;

/// Detects an unresponsive node while requests are in flight on one connection (clients/README.md, "Client").
/// A node with a slow application still responds to pings, but a crashed or partitioned node does not. Time
/// counts only while a request is pending, and accumulates across cancelled requests.
pub(crate) struct Vigil {
    limits: Limits,
    /// The ping timeout. Each false suspicion doubles it.
    patience: Duration,
    /// The idle time before a ping. It doubles each time a ping succeeds while requests get no response.
    pause: Duration,
    /// Time since the last response.
    silent: Duration,
    stage: Stage,
    heard: Heard,
    /// The current check interval and its elapsed part.
    look: Duration,
    passed: Duration,
    /// The start of the current interval, while the detector is running.
    begun: Option<Instant>,
    alarm: Option<AlarmId>,
}

impl Vigil {
    pub fn new(limits: Limits) -> Self {
        let mut vigil = Self {
            limits,
            patience: limits.beside,
            pause: limits.beside,
            silent: Duration::ZERO,
            stage: Stage::Calm,
            heard: Heard::Nothing,
            look: Duration::ZERO,
            passed: Duration::ZERO,
            begun: None,
            alarm: None,
        };
        vigil.enter(Stage::Calm);
        vigil
    }

    /// Called when requests are in flight.
    pub fn begin(&mut self, world: &mut World) -> Act {
        if self.begun.is_some() {
            return Act::Nothing;
        }
        self.run(world);
        if self.stage == Stage::Doubted { Act::Doubt } else { Act::Nothing }
    }

    /// Called when no request is in flight.
    pub fn end(&mut self, world: &mut World) {
        if let Some(begun) = self.begun.take() {
            world.cancel(&mut self.alarm);
            self.passed = self.look.min(self.passed + begun.elapsed());
        }
    }

    /// Records a ping response or any other message from the node.
    pub fn hear(&mut self, what: Heard, world: &mut World) -> Act {
        if self.heard != Heard::Answers {
            self.heard = what;
        }
        let is_false_alarm = self.stage == Stage::Doubted;
        let is_far_off = what == Heard::Answers && self.pause > self.patience;
        if !is_false_alarm && !is_far_off {
            return Act::Nothing;
        }
        if is_false_alarm {
            self.patience = self.patience.saturating_mul(2);
        }
        let was_watching = self.begun.is_some();
        self.end(world);
        self.check(self.passed);
        if was_watching {
            self.run(world);
        }
        if is_false_alarm { Act::Trust } else { Act::Nothing }
    }

    /// Performs the periodic check.
    pub fn look(&mut self, world: &mut World) -> Act {
        self.begun = None;
        self.alarm = None;
        let act = self.check(self.look);
        if self.silent < self.limits.silence {
            self.run(world);
        }
        act
    }

    fn run(&mut self, world: &mut World) {
        self.begun = Some(Instant::now());
        let left = if self.look == Duration::MAX { self.look } else { self.look - self.passed };
        self.alarm = world.after(left, Alarm::Look);
    }

    /// Evaluates the input since the last check and returns the action to take.
    fn check(&mut self, passed: Duration) -> Act {
        let (heard, stage) = (self.heard, self.stage);
        self.heard = Heard::Nothing;
        self.silent = if heard == Heard::Answers { Duration::ZERO } else { self.silent.saturating_add(passed) };
        if self.silent >= self.limits.silence {
            return Act::GiveUp;
        }
        match heard {
            Heard::Answers => {
                if self.patience != Duration::MAX {
                    self.patience = self.patience.mul_f64(RECOVERY).max(self.limits.beside);
                }
                self.pause = self.patience;
            }
            Heard::Life => self.pause = self.pause.saturating_mul(2),
            Heard::Nothing => {
                let is_calm = stage == Stage::Calm;
                self.enter(if is_calm { Stage::Asked } else { Stage::Doubted });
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
            Stage::Asked => self.patience,
            Stage::Doubted => Duration::MAX,
        };
        let left = if self.limits.silence == Duration::MAX { Duration::MAX } else { self.limits.silence - self.silent };
        self.look = wait.min(left);
    }
}
