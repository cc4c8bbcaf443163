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
import type { LoadFile } from '../../../../src/net/log/app-files.js';
import type { AppProblem } from '../../../../src/net/log/app-problem.js';
import { MemoryLog, signal } from '../../../net/app-source.js';
import { writePrograms } from './app-programs.js';
import { urlOf } from '../../../support/project.js';

/** As in production, but nobody waits for seconds. */
const QUICK: Partial<AppProcessTiming> = {
  connect_ms: 10_000,
  grace_ms: 3000,
  hang_ms: 60_000,
  restart_min_ms: 1,
  restart_max_ms: 20,
};

/** An application under supervision, with everything that is heard of it in one list. */
class Harness {
  readonly log = new MemoryLog();
  readonly heard: string[] = [];
  readonly troubles: AppProblem[] = [];
  readonly lines: string[] = [];
  readonly app: AppProcess;
  /** What an application begins with that can load its state. */
  state: LoadFile | undefined;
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
        onAttached: () => this.#hear('attached'),
        onDetached: (expected) => this.#hear(expected ? 'detached, expected' : 'detached'),
        onAnswer: (entry, answer) => this.#hear(`${entry} = ${textOf(answer)}`),
        onAnswerTooLarge: (entry) => this.#hear(`${entry} too large`),
        onReadAnswered: (ticket, answer) => this.#hear(`read ${ticket} = ${textOf(answer ?? 'too large')}`),
        onTrouble: (trouble) => this.#note(() => this.troubles.push(trouble)),
        onClientMessage: (connection, message) => {
          this.#hear(`message of type ${message.type}`);
          const request = { id: clientId(65537), no: requestNumber(1), noset: false };
          connection.send({ type: MessageType.ClientConn, request });
        },
        onClientEnded: () => this.#hear('client ended'),
        onClientClosed: () => this.#hear('client closed'),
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

  #hear(what: string): void {
    this.#note(() => this.heard.push(what));
  }

  #note(keep: () => void): void {
    keep();
    const due = this.#waiting.filter(({ predicate }) => predicate());
    this.#waiting = this.#waiting.filter((one) => !due.includes(one));
    for (const { resolve } of due) resolve();
  }

  /** Resolves when something happened that makes `predicate` true; fails after a while with what was heard. */
  async until(predicate: () => boolean): Promise<void> {
    if (predicate()) return;
    const { promise, resolve } = signal(15_000);
    this.#waiting.push({ predicate, resolve });
    await promise.catch((error: unknown) => {
      throw new Error(`${String(error)}; heard ${JSON.stringify([this.heard, this.troubles, this.lines])}`);
    });
  }

  hears(what: string): Promise<void> {
    return this.until(() => this.heard.includes(what));
  }

  kinds(): string[] {
    return this.troubles.map(({ kind, entry }) => (entry === undefined ? kind : `${kind} ${entry}`));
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

describe('the life of an application (spec.md, "Applications")', () => {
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

  /** A harness whose application runs `name`, started with `values` in the log. */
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

  it('starts it with flags and environment, streams the log to it, and ends it', async () => {
    const harness = play('flags', ['a'], {}, 'own word');
    expect(harness.app.status.state).to.equal('starting');
    await harness.hears('0 = 127.0.0.1 true 127.0.0.1 1310720 own word');
    expect(harness.app.status).to.deep.include({ state: 'connected', next: 1, unanswered: 0, restarts: 0 });
    harness.add('b', 'c');
    await harness.hears('2 = 127.0.0.1 true 127.0.0.1 1310720 own word');
    const { pid } = harness.app.status;
    expect(isAlive(pid)).to.equal(true);
    await harness.app.stop();
    expect(isAlive(pid)).to.equal(false);
    expect(harness.heard.filter((what) => !what.includes('='))).to.deep.equal([
      'attached',
      'detached',
      'client closed',
    ]);
    expect(harness.app.status).to.deep.include({ state: 'stopped', pid: undefined });
    expect(harness.troubles).to.deep.equal([]);
  });

  it('hands on what is neither ClientApp nor AppResponse', async () => {
    const harness = play('hello', ['a']);
    await harness.hears('0 = hello');
    expect(harness.heard.slice(0, 3)).to.deep.equal(['message of type 11', 'attached', '0 = hello']);
  });

  it('can be wanted again before the previous run has ended', async () => {
    const harness = play('echo', ['a']);
    await harness.hears('0 = echo a');
    const first = harness.app.status.pid;
    const stopped = harness.app.stop();
    harness.app.start();
    harness.app.start();
    await stopped;
    expect(isAlive(first)).to.equal(false);
    await harness.until(() => harness.heard.filter((what) => what === '0 = echo a').length === 2);
    expect(harness.app.status.pid).not.to.equal(first);
    await harness.app.stop();
    await harness.app.stop();
    expect(harness.app.status.state).to.equal('stopped');
  });

  it('can be unwanted while it starts', async () => {
    const harness = play('echo', ['a']);
    await harness.app.stop();
    expect(harness.app.status.state).to.equal('stopped');
    expect(harness.lines).to.include(
      'app-stopped: the application was stopped: it was cancelled before it started',
    );
    expect(harness.heard).to.deep.equal([]);
    expect(harness.troubles).to.deep.equal([]);
  });

  it('restarts one that dies, counts what it answered before, and catches it up', async () => {
    const harness = play('quitter', ['a', 'b', 'c']);
    await harness.until(() => harness.heard.filter((what) => what === 'attached').length === 2);
    expect(harness.heard.slice(0, 5)).to.deep.equal([
      'attached',
      '0 = last words',
      '1 = last words',
      '2 = last words',
      'detached, expected',
    ]);
    expect(harness.kinds()[0]).to.equal('exited');
    expect(harness.troubles[0]!.text).to.match(/^the application exited with code 0; restarting it in 1 ms$/);
    await harness.until(() => harness.heard.filter((what) => what === '2 = last words').length === 2);
    expect(harness.app.status.restarts).to.be.at.least(1);
  });

  it('names the entry at which it dies again and again, until it gets past it', async () => {
    const cure = join(programs.folder, 'cure');
    const harness = play('crash', ['fine', 'poison', 'behind'], {}, cure);
    await harness.until(() => harness.kinds().includes('failing 1'));
    expect(harness.app.status).to.deep.include({ state: 'failing', failing_entry: 1 });
    expect(harness.app.status.last_end).to.equal('exited with code 3');
    expect(harness.kinds().filter((kind) => kind === 'exited 1')).to.have.length(3);
    expect(
      harness.lines.some((line) => line.startsWith('app-failing: the application has crashed 3 times')),
    ).to.equal(true);
    await writeFile(cure, '');
    await harness.hears('2 = ok');
    expect(harness.app.status).to.deep.include({ state: 'connected', failing_entry: undefined });
  });

  it('names the right entry, though answers that it held back died with it', async () => {
    const harness = play('abrupt', ['fine', 'fine, too', 'poison', 'behind']);
    await harness.until(() => harness.app.status.failing_entry !== undefined);
    expect(harness.app.status.failing_entry).to.equal(2);
  });

  it('has not failed if it begins anew with another state', async () => {
    const harness = play('hello', ['a']);
    await harness.hears('0 = hello');
    harness.app.restart();
    await harness.until(() => harness.heard.filter((what) => what === '0 = hello').length === 2);
    expect(harness.app.status.last_end).to.equal('');
  });

  it('blames no entry if its state can’t be loaded', async () => {
    const harness = play('spoilt', ['a', 'b']);
    harness.state = { entry: entry(1), file: '/nowhere' };
    await harness.until(() => harness.app.status.restarts >= 4);
    expect(harness.kinds()).to.include('exited').and.not.include('failing 1');
    expect(harness.app.status.failing_entry).to.equal(undefined);
  });

  it('reports one that hangs, leaves it running, and counts its late answers', async () => {
    const harness = play('hang', ['a', 'b'], { hang_ms: 20 });
    await harness.until(() => harness.kinds().includes('hanging 0'));
    const { pid } = harness.app.status;
    expect(harness.app.status).to.deep.include({ state: 'connected', hanging_entry: 0, unanswered: 2 });
    harness.add('release');
    await harness.hears('2 = late');
    expect(harness.heard).to.deep.equal(['attached', '0 = late', '1 = late', '2 = late']);
    expect(harness.app.status).to.deep.include({ pid, hanging_entry: undefined, unanswered: 0 });
  });

  it('bounds what one that hangs is sent', async () => {
    const harness = play(
      'hang',
      Array.from({ length: 1000 }, (_, i) => String(i)),
      { hang_ms: 20 },
    );
    await harness.until(() => harness.kinds().includes('hanging 0'));
    expect(harness.app.status).to.deep.include({ unanswered: 256, next: 256 });
  });

  it('survives garbage, and answers that were not asked for', async () => {
    const harness = play('garbage', ['a', 'twice', 'stranger', 'd']);
    await harness.hears('3 = right');
    expect(harness.heard).to.deep.equal(['attached', '0 = right', '1 = first', '2 = right', '3 = right']);
    expect(harness.kinds()).to.include.members(['refused', 'twice 1', 'never-sent 1002']);
    expect(harness.app.status.state).to.equal('connected');
  });

  for (const [value, why] of [
    ['number', 'value must be a string, got 42'],
    ['pretty', 'a newline inside an object: send each object on one line'],
    ['latin-1', 'invalid UTF-8'],
    ['capital', 'an object without "type" is ignored (field names are lowercase: type, entry, value)'],
  ] as const) {
    it(`says what is wrong with an answer (${value}), and takes the next one`, async () => {
      const harness = play('wrong', ['a', value], { hang_ms: 100 });
      await harness.until(() => harness.kinds().includes('hanging 1'));
      if (value !== 'capital')
        expect(harness.lines).to.include(
          `app-refused: the application sent an invalid message (malformed): ${why}`,
        );
      const hanging = harness.troubles.find(({ kind, entry }) => kind === 'hanging' && entry === 1);
      expect(hanging?.text)
        .to.match(/ ms or more; it sent an invalid message instead: /)
        .and.include(why);
      harness.add('c');
      await harness.hears('2 = right');
    });
  }

  it('ignores answers out of order', async () => {
    const harness = play('swap', ['a', 'b', 'c', 'd']);
    await harness.hears('2 = in turn');
    expect(harness.heard).to.deep.equal(['attached', '0 = in turn', '2 = in turn']);
    expect(harness.kinds()).to.deep.equal(['out-of-order 1', 'out-of-order 3']);
  });

  it('ends and restarts one that never connects', async () => {
    const harness = play('silent', ['a'], { connect_ms: 300, grace_ms: 300 });
    await harness.until(() => harness.kinds().filter((kind) => kind === 'never-connected').length === 2);
    expect(harness.heard).to.deep.equal([]);
    expect(harness.troubles[1]!.text).to.include('did not connect within 300 ms; restarting it');
    expect(harness.app.status.restarts).to.equal(1);
  });

  it('ends and restarts one that closes its connection and stays', async () => {
    const harness = play('leaver', ['a'], { connect_ms: 1000 });
    await harness.until(() => harness.heard.filter((what) => what === '0 = gone').length === 2);
    // On a busy machine a process may be ended before it has connected.
    const first = harness.heard.indexOf('0 = gone') - 1;
    expect(harness.heard.slice(first, first + 5)).to.deep.equal([
      'attached',
      '0 = gone',
      'detached, expected',
      'client ended',
      'client closed',
    ]);
    expect(harness.kinds()[0]).to.equal('never-connected');
  });

  it('reads all that one writes, and shows a part', async () => {
    const harness = play('flood', ['a', 'b']);
    await harness.hears('1 = done');
    const shown = harness.lines.filter((line) => line === 'app-output: app | noise\\u{1b}[2J');
    expect(shown.length).to.be.within(200, 5000);
  });

  it('kills one that ignores SIGTERM after the grace', async () => {
    const harness = play('stubborn', ['a'], { grace_ms: 50 });
    await harness.hears('0 = still here');
    const { pid } = harness.app.status;
    await harness.app.stop();
    expect(isAlive(pid)).to.equal(false);
    expect(harness.app.status.last_end).to.equal('was killed by SIGKILL');
  });

  it('kills what it has started with it', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const address = server.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    const connected = once(server, 'connection');
    const harness = play('parent', ['a'], { grace_ms: 50 }, String(port));
    const [grandchild] = (await connected) as [Socket];
    grandchild.on('error', () => undefined);
    const died = once(grandchild.resume(), 'close');
    await harness.hears('0 = parent');
    await harness.app.stop();
    await died;
    server.close();
  });

  for (const end of ['exits without stopping it', 'is killed'] as const) {
    it(`is killed, with what it has started, when the node ${end}`, async () => {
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

  it('runs what a shell runs', async () => {
    const script = programs.command('echo').replaceAll("'", '"');
    const harness = perform(`sh -c '${script} "$@" & wait' sh`, ['a']);
    await harness.hears('0 = echo a');
    await harness.app.stop();
    expect(harness.app.status.last_end).to.match(/^(exited|was killed)/);
  });

  it('lets it open its output by name, as in a shell', async () => {
    const script = 'set -e; echo "to stdout" > /dev/stdout; echo "to stderr" > /dev/stderr; exec sleep 60';
    const harness = perform(`sh -c '${script}'`, []);
    await harness.until(() => harness.lines.filter((line) => line.startsWith('app-output')).length === 2);
    expect(harness.lines).to.include.members(['app-output: app | to stdout', 'app-output: app | to stderr']);
  });

  it('shows what it prints also where no pipes are to be had', async () => {
    const usual = process.env['TMPDIR'];
    process.env['TMPDIR'] = join(programs.folder, 'nowhere');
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

  it('reports a program that does not exist, and starts it once it does', async () => {
    const file = join(programs.folder, 'later');
    const harness = perform(file, ['a']);
    await harness.until(() => harness.kinds().filter((kind) => kind === 'not-started').length === 3);
    expect(harness.troubles[0]).to.deep.equal({
      kind: 'not-started',
      text: `--app: no such program ${file}`,
    });
    expect(harness.app.status.last_end).to.equal(`cannot be run: --app: no such program ${file}`);
    await writeFile(file, `#!/bin/sh\nexec ${programs.command('echo')} "$@"\n`);
    await chmod(file, 0o755);
    await harness.hears('0 = echo a');
    expect(harness.app.status.state).to.equal('connected');
  });

  it('reports a program that the system cannot start', async () => {
    const harness = perform(join(programs.folder, 'no-interpreter'), ['a']);
    await harness.until(() => harness.kinds().includes('exited'));
    expect(harness.app.status.last_end).to.match(/^could not be started \(ENOENT\): .* interpreter/);
    const long = perform(programs.command('echo', 'x'.repeat(500_000)), ['a']);
    await long.until(() => long.kinds().includes('exited'));
    expect(long.app.status.last_end).to.equal('could not be started (E2BIG)');
  });

  it('reports a listener that cannot be opened', async () => {
    const harness = new Harness(programs.command('echo'), {}, 1000);
    harnesses.push(harness);
    harness.app.start();
    await harness.until(() => harness.kinds().filter((kind) => kind === 'not-started').length === 2);
    expect(harness.troubles[0]!.text).to.equal(
      'the application could not be given a listening port: no listener, 999 failures left',
    );
  });

  it('waits longer and longer before a restart, and not for ever', async () => {
    const harness = perform('/does/not/exist', [], { restart_min_ms: 1, restart_max_ms: 5 });
    await harness.until(() => harness.kinds().filter((kind) => kind === 'exited').length === 5);
    const waits = harness.troubles
      .map(({ text }) => /restarting it in (\d+) ms/.exec(text)?.[1])
      .filter(Boolean);
    expect(waits).to.deep.equal(['1', '2', '4', '5', '5']);
  });

  it('says of answers that are too large that the entry was executed', async () => {
    const harness = play('large', ['a', 'large', 'endless', 'd']);
    await harness.hears('3 = fits');
    expect(harness.heard).to.deep.equal(['attached', '0 = fits', '1 too large', '2 too large', '3 = fits']);
  });

  it('makes a second connection that registers a follower', async () => {
    const harness = play('two', ['a']);
    await harness.until(() => harness.lines.some((line) => line.includes('"type":16')));
    harness.add('b');
    await harness.hears('1 = first: b');
    await harness.until(() => harness.lines.some((line) => /"type":12.*"value":"b"/.test(line)));
    const followed = harness.lines.filter((line) => line.includes('"type":12'));
    expect(followed.every((line) => line.includes('"noset":true'))).to.equal(true);
    expect(harness.lines.some((line) => line.includes('not-allowed'))).to.equal(true);
    expect(harness.heard.filter((what) => what === 'attached')).to.have.length(1);
    expect(harness.heard.join()).not.to.include('forged');
  });
});
