import { expect } from 'chai';
import { CallRun, outcomeOfCode, type CallRunOptions } from '../../../src/app/calls/call-run.js';
import type { CallEnd } from '../../../src/app/calls/target.js';
import { gone, isAlive } from '../../support/process.js';

/** Longer than a shell takes to start on a busy machine. */
const LONG_TIMEOUT_MS = 30_000;

describe('a call that runs a command', () => {
  const lines: string[] = [];

  function options(script: string, more: Partial<CallRunOptions> = {}): Omit<CallRunOptions, 'onOver'> {
    return {
      program: {
        name: 'pay',
        file: '/bin/sh',
        args: ['-c', script],
        env: process.env,
        is_once: false,
      },
      key: '5.2.3af4868b88fae430',
      value: '17 €',
      timeout_ms: LONG_TIMEOUT_MS,
      log: (_, code, text) => lines.push(`${code}: ${text}`),
      ...more,
    };
  }

  const call = (script: string, more?: Partial<CallRunOptions>): Promise<CallEnd> =>
    new Promise((resolve) => {
      new CallRun({ ...options(script, more), onOver: resolve });
    });

  it('passes the value on standard input and the key in the environment, and returns standard output', async () => {
    expect(await call('printf "%s: " "$PAXOS_CALL"; cat /dev/stdin; echo')).to.eql({
      outcome: 'done',
      answer: '5.2.3af4868b88fae430: 17 €',
      reason: 'exited with code 0',
      has_started: true,
    });
    // The command need not read its input, even if the value exceeds the pipe's capacity.
    expect(await call('exit 3', { value: 'x'.repeat(1_000_000) })).to.include({ outcome: 'again' });
    expect((await call('wc -c', { value: 'x'.repeat(1_000_000) })).answer?.trim()).to.equal('1000000');
  });

  it('provides the value to a command that opens its input late', async () => {
    // The writer of the value has exited by then.
    expect(await call('sleep 0.1; cat /dev/stdin; cat /dev/stdin')).to.include({ answer: '17 €17 €' });
  });

  it('derives the outcome from the exit status', async () => {
    for (let code = 0; code < 256; code++) {
      const expected = code === 0 ? 'done' : code >= 64 && code <= 78 && code !== 75 ? 'refused' : 'again';
      expect(outcomeOfCode(code), String(code)).to.equal(expected);
    }
    expect(await call('echo no such card; exit 65')).to.eql({
      outcome: 'refused',
      answer: 'no such card',
      reason: 'exited with code 65',
      has_started: true,
    });
    expect(await call('kill -9 $$')).to.include({ outcome: 'again', reason: 'was killed by SIGKILL' });
    const program = { ...options('').program, file: '/no/such/program' };
    expect(await call('', { program }))
      .to.include({ outcome: 'again' })
      .and.property('reason')
      .match(/ENOENT/);
  });

  it('omits output that is invalid UTF-8 or too long for the log', async () => {
    expect(await call(String.raw`printf '\377'`)).to.include({ outcome: 'done', answer: undefined });
    expect(await call('head -c 3000000 /dev/zero')).to.include({ outcome: 'done', answer: undefined });
  });

  it('logs its standard error', async () => {
    await call('echo out of paper >/dev/stderr');
    expect(lines).to.include('call-output: pay | out of paper');
  });

  it('kills the command and its children on timeout or cancellation', async () => {
    const late = await call('sleep 1000 & wait', { timeout_ms: 50, grace_ms: 50 });
    expect(late).to.include({ outcome: 'again', reason: 'timed out after 0.05 s' });
    let run: CallRun | undefined;
    let pid = 0;
    const over = new Promise<CallEnd>((resolve) => {
      const log = (_: string, __: string, text: string): void => {
        pid = Number(text.replace('pay | ', ''));
        run?.end();
      };
      run = new CallRun({ ...options('sleep 1000 & echo $! >&2; wait', { log }), onOver: resolve });
    });
    expect(await over).to.include({ outcome: 'again' });
    expect(pid).to.be.above(0);
    await gone(pid);
    expect(isAlive(pid)).to.equal(false);
  });

  it('registers only one exit listener for many concurrent calls', async () => {
    const before = process.listenerCount('exit');
    let most = 0;
    const log = (): void => void (most = Math.max(most, process.listenerCount('exit')));
    await Promise.all(Array.from({ length: 8 }, () => call('echo here >&2', { log })));
    expect([before, most, process.listenerCount('exit')]).to.eql([before, before + 1, before]);
  });

  it('does not start the command if it is cancelled immediately', async () => {
    const over = new Promise<CallEnd>((resolve) => {
      new CallRun({ ...options('echo begun'), onOver: resolve }).end();
    });
    expect(await over).to.include({ outcome: 'again', answer: '' });
  });
});
