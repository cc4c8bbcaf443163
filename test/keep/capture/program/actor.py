"""What all actors share: the journal for the oracle, and the test's control over their timing."""
import errno
import json
import os
import random
import time
import traceback
from contextlib import contextmanager

import linux

UNSUPPORTED = (errno.EOPNOTSUPP, errno.EINVAL, errno.EXDEV, errno.ENOSYS, errno.ENOTTY, errno.EPERM)


class Unsupported(Exception):
    """The kernel or the file system lacks an operation."""


@contextmanager
def optional():
    try:
        yield
    except OSError as error:
        if error.errno in UNSUPPORTED:
            raise Unsupported from error
        raise


class Actor:
    """A thread or process that makes one change at a time, in a directory of its own. See `ActorPlan` in plan.ts."""

    def __init__(self, number, plan, scratch):
        self.number, self.plan = number, plan
        self.random = random.Random(plan['seed'])
        self.home, self.outside = f'files/{number}', f'outside/{number}'
        self.is_stepped = False
        self.credit = 0
        self.journal = os.open(f'{scratch}/journal', os.O_WRONLY | os.O_APPEND)
        os.mkfifo(f'{scratch}/control-{number}')
        self.control = os.open(f'{scratch}/control-{number}', os.O_RDWR)

    def chance(self, probability):
        return self.random.random() < probability

    def record(self, **fields):
        os.write(self.journal, json.dumps({'actor': self.number, **fields}).encode() + b'\n')

    def wait(self, reason):
        self.record(type='wait', reason=reason)
        return os.read(self.control, linux.PAGE).decode()

    def gate(self):
        """Precedes each system call on the directory. A stepped actor passes as many gates as the test has granted."""
        if self.is_stepped:
            if self.credit == 0:
                self.credit = int(self.wait('gate'))
            self.credit -= 1
        elif self.plan['pace'] == 'slow' and self.chance(0.4):
            time.sleep(self.random.choice((0.0001, 0.0005, 0.003)))

    @contextmanager
    def step(self, op, **fields):
        """Encloses one atomic change in two records, whose position in the journal bounds its time."""
        self.gate()
        self.record(type='begin', effect={'op': op, **fields})
        try:
            yield
        except Unsupported:
            self.record(type='end', has_failed=True)
            raise
        self.record(type='end', has_failed=False)

    def fork(self, body):
        """Runs `body` in a child process, and returns its pid."""
        seed = self.random.random()
        pid = os.fork()
        if pid == 0:
            linux.exit_with_parent()
            self.random.seed(seed)
            self.guard(body)
            os._exit(0)
        return pid

    def guard(self, body):
        try:
            body()
        except Exception:
            self.record(type='error', text=traceback.format_exc())

    def run(self):
        if self.plan['pace'] == 'scripted':
            self.run_commands()
        self.set_up()
        self.close_all()
        self.wait('command')
        self.is_stepped = self.plan['pace'] == 'stepped'
        while True:
            kind = self.random.choice(self.plan['kinds'])
            try:
                getattr(self, f'do_{kind}')()
                self.record(type='done', kind=kind)
            except Unsupported:
                self.record(type='unsupported', kind=kind)
            self.finish_operation()
            if not self.is_stepped and self.chance(self.plan['response_rate']):
                self.wait('response')
                if self.chance(0.1):
                    time.sleep(self.random.choice((0.002, 0.015, 0.04)))

    def run_commands(self):
        """Executes the statements of a scenario, in which the actor's methods are global names."""
        names = {name: getattr(self, name) for name in dir(self) if not name.startswith('_')}
        names.update(actor=self, os=os, linux=linux)
        while True:
            exec(self.wait('command'), names)

    def set_up(self):
        raise NotImplementedError

    def close_all(self):
        """Allows a failover to replace the files."""
        raise NotImplementedError

    def finish_operation(self):
        self.gate()
