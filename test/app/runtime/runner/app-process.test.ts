import { spawn } from 'node:child_process';
import { createServer, type Socket } from 'node:net';
import { once } from 'node:events';
import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { expect } from 'chai';

import { clientId, entry, requestNumber } from '../../../../src/core/types/ids.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { AppProcess, type AppProcessTiming } from '../../../../src/app/runtime/runner/app-process.js';
import type { LoadFile } from '../../../../src/snapshots/load-file.js';
import type { AppProblem } from '../../../../src/app/stream/app-problem.js';
import { MemoryLog, signal } from '../../stream/app-source.js';
import { writePrograms } from './app-programs.js';
import { urlOf } from '../../../support/project.js';

/** Like the production timing, but with short restart delays. */
const QUICK: Partial<AppProcessTiming> = {
  grace_ms: 3000,
  hang_ms: 60_000,
  restart_min_ms: 1,
  restart_max_ms: 20,
};

/** A supervised application, with all its events in one list. */
class Harness {
  readonly log = new MemoryLog();
  readonly events: string[] = [];
  readonly problems: AppProblem[] = [];
  readonly lines: string[] = [];
  readonly app: AppProcess;
  /** The state that is offered to an application that can load one. */
  state: LoadFile | undefined;
  /** Called synchronously, as a leader that steps down because of a problem is. */
  onProblem: ((problem: AppProblem) => void) | undefined;
  #waiting: { predicate: () => boolean; resolve: () => void }[] = [];

  constructor(command: string, timing: Partial<AppProcessTiming> = {}, fails = 0) {
    let failures = fails;
    this.app = new AppProcess({
      command: { command, ownCommands: {}, env: process.env },
      source: this.log,
      chooseState: () => Promise.resolve(this.state),
      timing: { ...QUICK, ...timing },
      log: (_level, code, text) => this.#note(() => this.lines.push(`${code}: ${text}`)),
      callbacks: {
        onAttached: () => this.#record('attached'),
        onDetached: (expected) => this.#record(expected ? 'detached, expected' : 'detached'),
        onAnswer: (entry, response) => this.#record(`${entry} = ${textOf(response)}`),
        onAnswerTooLarge: (entry) => this.#record(`${entry} too large`),
        onReadAnswered: (ticket, response) =>
          this.#record(`read ${ticket} = ${textOf(response ?? 'too large')}`),
        onProblem: (problem) => {
          this.onProblem?.(problem);
          this.#note(() => this.problems.push(problem));
        },
        onClientMessage: (connection, message) => {
          this.#record(`message of type ${message.type}`);
          const request = { id: clientId(65537), no: requestNumber(1), noset: false };
          connection.send({ type: MessageType.ClientConn, request });
        },
        onClientEnded: () => this.#record('client ended'),
        onClientClosed: () => this.#record('client closed'),
      },
      ...(failures === 0
        ? {}
        : {
            openListener: () => {
              failures--;
              return Promise.reject(new Error(`no listener, ${failures} failures left`));
            },
          }),
    });
  }

  #record(event: string): void {
    this.#note(() => this.events.push(event));
  }

  #note(keep: () => void): void {
    keep();
    const due = this.#waiting.filter(({ predicate }) => predicate());
    this.#waiting = this.#waiting.filter((one) => !due.includes(one));
    for (const { resolve } of due) resolve();
  }

  /** Resolves when an event makes `predicate` true. Fails with the recorded events after a timeout. */
  async until(predicate: () => boolean): Promise<void> {
    if (predicate()) return;
    const { promise, resolve } = signal(15_000);
    this.#waiting.push({ predicate, resolve });
    await promise.catch((error: unknown) => {
      throw new Error(
        `${String(error)}; recorded ${JSON.stringify([this.events, this.problems, this.lines])}`,
      );
    });
  }

  waitFor(event: string): Promise<void> {
    return this.until(() => this.events.includes(event));
  }

  kinds(): string[] {
    return this.problems.map(({ kind, entry }) => (entry === undefined ? kind : `${kind} ${entry}`));
  }

  add(...values: string[]): void {
    this.log.add(...values);
    this.app.wake();
  }
}

function isAlive(pid: number | undefined): boolean {
  if (pid === undefined) return false;
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

describe('the application process (spec.md, "Applications")', () => {
  let programs: Awaited<ReturnType<typeof writePrograms>>;
  let harnesses: Harness[] = [];

  before(async () => {
    programs = await writePrograms();
  });

  after(() => programs.remove());

  afterEach(async () => {
    await Promise.all(harnesses.map((harness) => harness.app.stop()));
    harnesses = [];
  });

  /** Starts the test program `name`, with `values` in the log. */
  function play(
    name: string,
    values: string[],
    timing: Partial<AppProcessTiming> = {},
    ...words: string[]
  ): Harness {
    return perform(programs.command(name, ...words), values, timing);
  }

  function perform(command: string, values: string[], timing: Partial<AppProcessTiming> = {}): Harness {
    const harness = new Harness(command, timing);
    harnesses.push(harness);
    harness.log.add(...values);
    harness.app.start();
    return harness;
  }

  it('is started with its flags and environment, receives the log, and is stopped', async () => {
    const harness = play('flags', ['a'], {}, 'own word');
    expect(harness.app.status.state).to.equal('starting');
    await harness.waitFor('0 = 127.0.0.1 true 127.0.0.1 1310720 own word');
    expect(harness.app.status).to.deep.include({ state: 'connected', next: 1, unanswered: 0, restarts: 0 });
    harness.add('b', 'c');
    await harness.waitFor('2 = 127.0.0.1 true 127.0.0.1 1310720 own word');
    const { pid } = harness.app.status;
    expect(isAlive(pid)).to.equal(true);
    await harness.app.stop();
    expect(isAlive(pid)).to.equal(false);
    expect(harness.events.filter((event) => !event.includes('='))).to.deep.equal([
      'attached',
      'detached',
      'client closed',
    ]);
    expect(harness.app.status).to.deep.include({ state: 'stopped', pid: undefined });
    expect(harness.problems).to.deep.equal([]);
  });

  it('has its client messages passed to the node', async () => {
    const harness = play('hello', ['a']);
    await harness.waitFor('0 = hello');
    expect(harness.events.slice(0, 3)).to.deep.equal(['message of type 11', 'attached', '0 = hello']);
  });

  it('can be started again before the previous run has exited', async () => {
    const harness = play('echo', ['a']);
    await harness.waitFor('0 = echo a');
    const first = harness.app.status.pid;
    const stopped = harness.app.stop();
    harness.app.start();
    harness.app.start();
    await stopped;
    expect(isAlive(first)).to.equal(false);
    await harness.until(() => harness.events.filter((event) => event === '0 = echo a').length === 2);
    expect(harness.app.status.pid).not.to.equal(first);
    await harness.app.stop();
    await harness.app.stop();
    expect(harness.app.status.state).to.equal('stopped');
  });

  it('can be stopped while it is starting', async () => {
    const harness = play('echo', ['a']);
    await harness.app.stop();
    expect(harness.app.status.state).to.equal('stopped');
    expect(harness.lines).to.include(
      'app-stopped: the application was stopped: it was cancelled before it started',
    );
    expect(harness.events).to.deep.equal([]);
    expect(harness.problems).to.deep.equal([]);
  });

  it('is restarted after it exits, keeps its earlier responses, and replays the log', async () => {
    const harness = play('quitter', ['a', 'b', 'c']);
    await harness.until(() => harness.events.filter((event) => event === 'attached').length === 2);
    expect(harness.events.slice(0, 5)).to.deep.equal([
      'attached',
      '0 = last words',
      '1 = last words',
      '2 = last words',
      'detached, expected',
    ]);
    expect(harness.kinds()[0]).to.equal('exited');
    expect(harness.problems[0]!.text).to.match(/^the application exited with code 0; restarting it in 1 ms$/);
    await harness.until(() => harness.events.filter((event) => event === '2 = last words').length === 2);
    expect(harness.app.status.restarts).to.be.at.least(1);
  });

  it('is reported as failing at an entry after repeated crashes, until it processes that entry', async () => {
    const cure = join(programs.directory, 'cure');
    const harness = play('crash', ['fine', 'poison', 'behind'], {}, cure);
    await harness.until(() => harness.kinds().includes('failing 1'));
    expect(harness.app.status).to.deep.include({ state: 'failing', failing_entry: 1 });
    expect(harness.app.status.last_end).to.equal('exited with code 3');
    expect(harness.kinds().filter((kind) => kind === 'exited 1')).to.have.length(3);
    expect(
      harness.lines.some((line) => line.startsWith('app-failing: the application has crashed 3 times')),
    ).to.equal(true);
    await writeFile(cure, '');
    await harness.waitFor('2 = ok');
    expect(harness.app.status).to.deep.include({ state: 'connected', failing_entry: undefined });
  });

  it('is reported as failing at the right entry even if buffered responses were lost in the crash', async () => {
    const harness = play('abrupt', ['fine', 'fine, too', 'poison', 'behind']);
    await harness.until(() => harness.app.status.failing_entry !== undefined);
    expect(harness.app.status.failing_entry).to.equal(2);
  });

  for (const kind of ['exited', 'failing']) {
    for (const action of ['stop', 'restart'] as const) {
      it(`starts no further process if the handler of "${kind}" calls ${action}()`, async () => {
        const harness = play('crash', ['poison'], { restart_max_ms: 1 }, join(programs.directory, 'no-cure'));
        let restarts: number | undefined;
        harness.onProblem = (problem) => {
          if (problem.kind !== kind || restarts !== undefined) return;
          ({ restarts } = harness.app.status);
          void harness.app[action]();
        };
        await harness.until(() => restarts !== undefined);
        // Timers of equal delay fire in order, so a restart timer would precede this one.
        await new Promise((resolve) => setTimeout(resolve, 1));
        expect(harness.app.status.restarts).to.equal(restarts);
      });
    }
  }

  it('does not count a requested restart as a failure', async () => {
    const harness = play('hello', ['a']);
    await harness.waitFor('0 = hello');
    harness.app.restart();
    await harness.until(() => harness.events.filter((event) => event === '0 = hello').length === 2);
    expect(harness.app.status.last_end).to.equal('');
  });

  it('has no failing entry if it crashes while loading its state', async () => {
    const harness = play('load_crash', ['a', 'b']);
    harness.state = { entry: entry(1), file: '/nowhere' };
    await harness.until(() => harness.app.status.restarts >= 4);
    expect(harness.kinds()).to.include('exited').and.not.include('failing 1');
    expect(harness.app.status.failing_entry).to.equal(undefined);
  });

  it('is reported but not killed when it hangs, and its late responses are accepted', async () => {
    const harness = play('hang', ['a', 'b'], { hang_ms: 20 });
    await harness.until(() => harness.kinds().includes('hanging 0'));
    const { pid } = harness.app.status;
    expect(harness.app.status).to.deep.include({ state: 'connected', hanging_entry: 0, unanswered: 2 });
    harness.add('release');
    await harness.waitFor('2 = late');
    expect(harness.events).to.deep.equal(['attached', '0 = late', '1 = late', '2 = late']);
    expect(harness.app.status).to.deep.include({ pid, hanging_entry: undefined, unanswered: 0 });
  });

  it('receives at most 256 entries while it does not respond', async () => {
    const harness = play(
      'hang',
      Array.from({ length: 1000 }, (_, i) => String(i)),
      { hang_ms: 20 },
    );
    await harness.until(() => harness.kinds().includes('hanging 0'));
    expect(harness.app.status).to.deep.include({ unanswered: 256, next: 256 });
  });

  it('stays connected after malformed lines and unsolicited responses', async () => {
    const harness = play('garbage', ['a', 'twice', 'unsolicited', 'd']);
    await harness.waitFor('3 = right');
    expect(harness.events).to.deep.equal(['attached', '0 = right', '1 = first', '2 = right', '3 = right']);
    expect(harness.kinds()).to.include.members(['refused', 'twice 1', 'never-sent 1002']);
    expect(harness.app.status.state).to.equal('connected');
  });

  for (const [value, why] of [
    ['number', 'value must be a string, got 42'],
    ['pretty', 'a newline inside an object: send each object on one line'],
    ['latin-1', 'invalid UTF-8'],
    ['capital', 'type is missing, and "Type" is not a field; write all field names in lower case'],
    ['untyped', 'an object without "type" is ignored (field names are lowercase: type, entry, value)'],
  ] as const) {
    it(`has an invalid response (${value}) reported with the cause, and the next one accepted`, async () => {
      const harness = play('wrong', ['a', value], { hang_ms: 100 });
      await harness.until(() => harness.kinds().includes('hanging 1'));
      if (value !== 'untyped') {
        expect(harness.lines).to.include(
          `app-refused: the application sent an invalid message (malformed): ${why}`,
        );
      }
      const hanging = harness.problems.find(({ kind, entry }) => kind === 'hanging' && entry === 1);
      expect(hanging?.text)
        .to.match(/ ms or more; it sent an invalid message instead: /)
        .and.include(why);
      harness.add('c');
      await harness.waitFor('2 = right');
    });
  }

  it('has its out-of-order responses ignored', async () => {
    const harness = play('swap', ['a', 'b', 'c', 'd']);
    await harness.waitFor('2 = in turn');
    expect(harness.events).to.deep.equal(['attached', '0 = in turn', '2 = in turn']);
    expect(harness.kinds()).to.deep.equal(['out-of-order 1', 'out-of-order 3']);
  });

  it('is reported if it never connects, and then restarted with twice the timeout', async () => {
    const harness = play('unconnected', ['a'], { step_timeout_ms: 1000, grace_ms: 300 });
    // On a busy machine, a slow exit is reported too.
    const problems = (): AppProblem[] => harness.problems.filter(({ kind }) => kind !== 'stalled');
    await harness.until(() => problems().length === 4);
    expect(harness.events).to.deep.equal([]);
    const [report, timeout, exit, second_report] = problems().map(({ text }) => text);
    expect(report).to.match(/has not connected to the node after .* idle for 1 s \(--start-timeout-ms\)/);
    expect(timeout).to.include('terminating it');
    expect(exit).to.match(/has not connected to the node within \d+ s; restarting it/);
    expect(second_report).to.include('idle for 2 s');
    expect(harness.app.status.restarts).to.equal(1);
  });

  it('is killed and restarted if it closes its connection without exiting', async () => {
    const harness = play('leaver', ['a'], { step_timeout_ms: 1000 });
    await harness.until(() => harness.events.filter((event) => event === '0 = gone').length === 2);
    // On a busy machine an earlier process may time out before it connects.
    const first = harness.events.indexOf('0 = gone') - 1;
    expect(harness.events.slice(first, first + 5)).to.deep.equal([
      'attached',
      '0 = gone',
      'detached, expected',
      'client ended',
      'client closed',
    ]);
    expect(harness.kinds()[0]).to.equal('never-connected');
  });

  it('can write any amount of output, of which a part is logged', async () => {
    const harness = play('flood', ['a', 'b']);
    await harness.waitFor('1 = done');
    const shown = harness.lines.filter((line) => line === 'app-output: app | noise\\u{1b}[2J');
    expect(shown.length).to.be.within(200, 5000);
  });

  it('is killed after the grace period if it ignores SIGTERM', async () => {
    const harness = play('stubborn', ['a'], { grace_ms: 50 });
    await harness.waitFor('0 = still here');
    const { pid } = harness.app.status;
    await harness.app.stop();
    expect(isAlive(pid)).to.equal(false);
    expect(harness.app.status.last_end).to.equal('was killed by SIGKILL');
  });

  it('has its child processes killed when it is stopped', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const address = server.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    const connected = once(server, 'connection');
    const harness = play('parent', ['a'], { grace_ms: 50 }, String(port));
    const [grandchild] = (await connected) as [Socket];
    grandchild.on('error', () => undefined);
    const died = once(grandchild.resume(), 'close');
    await harness.waitFor('0 = parent');
    await harness.app.stop();
    await died;
    server.close();
  });

  for (const end of ['exits without stopping it', 'is killed'] as const) {
    it(`is killed together with its children when the node ${end}`, async () => {
      const server = createServer().listen(0, '127.0.0.1');
      await once(server, 'listening');
      const address = server.address();
      const port = typeof address === 'object' && address !== null ? String(address.port) : '';
      const connected = once(server, 'connection');
      const script = `
        const { AppProcess } = await import(process.argv[1]);
        const nothing = () => undefined;
        new AppProcess({
          command: { command: process.argv[2], ownCommands: {}, env: process.env },
          source: { first: () => 0, committed: () => 0, isExecuted: nothing, isRemembered: nothing, read: nothing },
          log: nothing,
          callbacks: { onAttached: nothing, onDetached: nothing, onTrouble: nothing, onClientClosed: nothing },
        }).start();
        process.stdin.once('end', () => process.exit(0)).resume();`;
      const module = urlOf('dist/src/app/runtime/runner/app-process.js').href;
      const words = ['--input-type=module', '-e', script, module];
      const node = spawn(process.execPath, [...words, programs.command('parent', port)], {
        stdio: ['pipe', 'inherit', 'inherit'],
      });
      const [grandchild] = (await connected) as [Socket];
      grandchild.on('error', () => undefined);
      const died = once(grandchild.resume(), 'close');
      if (end === 'is killed') node.kill('SIGKILL');
      else node.stdin.end();
      await Promise.all([died, once(node, 'exit')]);
      server.close();
    });
  }

  it('can be started through a shell', async () => {
    const script = programs.command('echo').replaceAll("'", '"');
    const harness = perform(`sh -c '${script} "$@" & wait' sh`, ['a']);
    await harness.waitFor('0 = echo a');
    await harness.app.stop();
    expect(harness.app.status.last_end).to.match(/^(exited|was killed)/);
  });

  it('can open /dev/stdout and /dev/stderr', async () => {
    const script = 'set -e; echo "to stdout" > /dev/stdout; echo "to stderr" > /dev/stderr; exec sleep 60';
    const harness = perform(`sh -c '${script}'`, []);
    await harness.until(() => harness.lines.filter((line) => line.startsWith('app-output')).length === 2);
    expect(harness.lines).to.include.members(['app-output: app | to stdout', 'app-output: app | to stderr']);
  });

  it('has its output logged even if no named pipes can be created', async () => {
    const usual = process.env['TMPDIR'];
    process.env['TMPDIR'] = join(programs.directory, 'nowhere');
    try {
      const harness = perform("sh -c 'echo printed; exec sleep 60'", []);
      await harness.until(() => harness.lines.includes('app-output: app | printed'));
      expect(harness.lines[0]).to.include('app-sockets: ').and.include('ENOENT');
      await harness.app.stop();
    } finally {
      if (usual === undefined) delete process.env['TMPDIR'];
      else process.env['TMPDIR'] = usual;
    }
  });

  it('is reported if its program is missing, and started once it exists', async () => {
    const file = join(programs.directory, 'later');
    const harness = perform(file, ['a']);
    await harness.until(() => harness.kinds().filter((kind) => kind === 'not-started').length === 3);
    expect(harness.problems[0]).to.deep.equal({
      kind: 'not-started',
      text: `--app: no such program ${file}`,
    });
    expect(harness.app.status.last_end).to.equal(`cannot be run: --app: no such program ${file}`);
    await writeFile(file, `#!/bin/sh\nexec ${programs.command('echo')} "$@"\n`);
    await chmod(file, 0o755);
    await harness.waitFor('0 = echo a');
    expect(harness.app.status.state).to.equal('connected');
  });

  it('is reported with the error code if it cannot be spawned', async () => {
    const harness = perform(join(programs.directory, 'no-interpreter'), ['a']);
    await harness.until(() => harness.kinds().includes('exited'));
    expect(harness.app.status.last_end).to.match(/^could not be started \(ENOENT\): .* interpreter/);
    const long = perform(programs.command('echo', 'x'.repeat(500_000)), ['a']);
    await long.until(() => long.kinds().includes('exited'));
    expect(long.app.status.last_end).to.equal('could not be started (E2BIG)');
  });

  it('is reported as not started if its listener cannot be opened', async () => {
    const harness = new Harness(programs.command('echo'), {}, 1000);
    harnesses.push(harness);
    harness.app.start();
    await harness.until(() => harness.kinds().filter((kind) => kind === 'not-started').length === 2);
    expect(harness.problems[0]!.text).to.equal(
      'the application could not be given a listening port: no listener, 999 failures left',
    );
  });

  it('is restarted with an exponential back-off up to a maximum', async () => {
    const harness = perform('/does/not/exist', [], { restart_min_ms: 1, restart_max_ms: 5 });
    await harness.until(() => harness.kinds().filter((kind) => kind === 'exited').length === 5);
    const delays = harness.problems
      .map(({ text }) => /restarting it in (\d+) ms/.exec(text)?.[1])
      .filter(Boolean);
    expect(delays).to.deep.equal(['1', '2', '4', '5', '5']);
  });

  it('has an entry counted as executed if the response is too large', async () => {
    const harness = play('large', ['a', 'large', 'endless', 'd']);
    await harness.waitFor('3 = fits');
    expect(harness.events).to.deep.equal(['attached', '0 = fits', '1 too large', '2 too large', '3 = fits']);
  });

  it('has a second connection treated as a follower', async () => {
    const harness = play('two', ['a']);
    await harness.until(() => harness.lines.some((line) => line.includes('"type":16')));
    harness.add('b');
    await harness.waitFor('1 = first: b');
    await harness.until(() => harness.lines.some((line) => /"type":12.*"value":"b"/.test(line)));
    const followed = harness.lines.filter((line) => line.includes('"type":12'));
    expect(followed.every((line) => line.includes('"noset":true'))).to.equal(true);
    expect(harness.lines.some((line) => line.includes('not-allowed'))).to.equal(true);
    expect(harness.events.filter((event) => event === 'attached')).to.have.length(1);
    expect(harness.events.join()).not.to.include('forged');
  });
});
