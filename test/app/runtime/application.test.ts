import { expect } from 'chai';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decreeOf, NO_REQUEST } from '../../../src/core/types/decree.js';
import { entry, readTicket, type ReadTicket } from '../../../src/core/types/ids.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { ApplicationMetadata } from '../../../src/journal/application-metadata.js';
import { disk } from '../../../src/journal/storage.js';
import type { Application } from '../../../src/app/runtime/application.js';
import { newApplication } from '../../../src/app/runtime/open-application.js';
import type { Dispatcher } from '../../../src/app/runtime/dispatcher.js';
import type { AppSource } from '../../../src/app/stream/app-stream.js';
import { MemoryLog } from '../stream/app-source.js';
import type { Event } from '../../../src/core/types/event.js';
import type { AppProcessCallbacks } from '../../../src/app/runtime/runner/app-process.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { APPLICATION, REPLICA } from '../../../src/options/consumer.js';

describe('Application', () => {
  it('reports a detected or configured version after the check, also without a command', async () => {
    const options = { place: 'all', hang_ms: 1, log: () => undefined } as const;
    for (const [command, version, expected] of [
      ['kvapp', undefined, 'kvapp-1'],
      ['kvapp', '2.4.1', '2.4.1'],
      [undefined, '2.4.1', '2.4.1'],
      [undefined, undefined, undefined],
    ] as const) {
      const application = newApplication({ ...options, command, version });
      await application.check();
      expect(application.version).to.equal(expected);
      expect(application.summary.version).to.equal(expected);
    }
  });

  it('retains the version name from release 0.3.0 until a dependency changes', async () => {
    /** The name that release 0.3.0 computes for this program. */
    const released = 'afc5017e';
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-alias-'));
    const versionWith = async (lock_file: string): Promise<string | undefined> => {
      await writeFile(join(directory, 'yarn.lock'), lock_file);
      const note = await ApplicationMetadata.open(disk, directory);
      const command = `node '${directory}/bank.mjs'`;
      const application = newApplication({ command, note, place: 'all', hang_ms: 1, log: () => undefined });
      await application.check();
      const driver = { dispatch: () => undefined } as unknown as Dispatcher;
      const logged = { active_version: { version: released, at: entry(0) }, skips: [] };
      application.attach(new MemoryLog(), driver, () => entry(0), logged);
      return application.version;
    };
    try {
      await writeFile(join(directory, 'bank.mjs'), '// bank\n');
      expect(await versionWith('fees 1')).to.equal(released);
      expect(await versionWith('fees 1'), 'after a restart').to.equal(released);
      expect(await versionWith('fees 2'))
        .to.match(/^[0-9a-f]{8}$/)
        .and.not.equal(released);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('warns about zombie processes if the node is pid 1 and starts the application', async () => {
    for (const [pid, expected] of [
      [1, ['app-zombies']],
      [2, []],
    ] as const) {
      const codes: string[] = [];
      const log = (_level: string, code: string): void => void codes.push(code);
      await newApplication({ command: 'kvapp', place: 'all', hang_ms: 1, log, pid }).check();
      await newApplication({ command: undefined, place: 'all', hang_ms: 1, log, pid }).check();
      expect(codes).to.deep.equal(expected);
    }
  });

  /** Starts an application of version `old` while the given version is active. */
  function startedBeside(active_version: string): Application {
    const driver = { dispatch: () => undefined } as unknown as Dispatcher;
    const log = new MemoryLog().add('a');
    const application = newApplication({
      ...{ command: 'kvapp', version: 'old', place: 'all', hang_ms: 1000, log: () => undefined },
      run: ({ callbacks }) => {
        const status = { state: 'connected', saves: true, busy: undefined, next: entry(1), done: entry(1) };
        const start = (): void => callbacks.onAttached(entry(0), false);
        return { status, wake: () => undefined, start, save: () => Promise.resolve({ open: [] }) } as never;
      },
      after: () => () => undefined,
    });
    const logged = { active_version: { version: active_version, at: entry(0) }, skips: [] };
    application.attach(log, driver, () => log.committed(), logged);
    application.start();
    return application;
  }

  type Step = readonly [index: number, request: string] | 'restart';

  /** Submits reads, and returns the tickets of those that reach the application. */
  function forwardedReads(is_replica: boolean, steps: readonly Step[]): number[] {
    const forwarded: number[] = [];
    const answered: unknown[] = [];
    const dispatch = (event: Event): void => {
      if (event.type === 'read-answered') answered.push(event.value);
    };
    const log = new MemoryLog();
    let app!: AppProcessCallbacks;
    const application = newApplication({
      ...{
        command: 'kvapp',
        place: 'all',
        hang_ms: 1000,
        log: () => undefined,
        consumer: is_replica ? REPLICA : APPLICATION,
      },
      run: ({ callbacks }) => {
        app = callbacks;
        const read = (index: number, [{ ticket, value }]: [{ ticket: ReadTicket; value: string }]): void => {
          forwarded.push(ticket);
          callbacks.onReadAnswered(ticket, `${value} at ${index}`);
        };
        return { status: {}, wake: () => undefined, read } as never;
      },
      after: () => () => undefined,
    });
    application.attach(log, { dispatch, dispatchSoon: dispatch } as unknown as Dispatcher, () =>
      log.committed(),
    );
    app.onAttached(entry(0), true, false);
    const reads = steps.filter((step) => step !== 'restart');
    for (const step of steps) {
      if (step === 'restart') {
        app.onDetached(true);
        app.onAttached(entry(0), true, false);
      } else {
        application.read(entry(step[0]), [
          { ticket: readTicket(reads.indexOf(step)), request: NO_REQUEST, value: step[1] },
        ]);
      }
    }
    expect(answered).to.deep.equal(reads.map(([index, value]) => `${value} at ${index}`));
    return forwarded;
  }

  it('repeats a read to the replica process only after a new entry or a restart', () => {
    const steps: Step[] = [[3, 'a'], [3, 'a'], [4, 'a'], [4, 'a'], [4, 'b'], [4, 'b'], 'restart', [4, 'b']];
    expect(forwardedReads(true, steps)).to.deep.equal([0, 2, 4, 6]);
    expect(forwardedReads(false, steps)).to.have.length(7);
  });

  it('gives the replica process minutes to connect', () => {
    const limits = [true, false].map((is_replica) => {
      let limit_ms: number | undefined;
      const application = newApplication({
        ...{
          command: 'kvapp',
          place: 'all',
          hang_ms: 1000,
          log: () => undefined,
          consumer: is_replica ? REPLICA : APPLICATION,
        },
        run: ({ timing }) => ((limit_ms = timing?.step_timeout_ms), {} as never),
      });
      application.attach(new MemoryLog(), {} as Dispatcher, () => entry(0));
      return limit_ms;
    });
    expect(limits).to.deep.equal([600_000, undefined]);
  });

  it('requests a response to every entry of a replay, so that a slow one does not look like a hang', () => {
    const forgetful = { isRemembered: () => false } as unknown as AppSource;
    const requests = [APPLICATION, REPLICA].map((consumer) => {
      let source!: AppSource;
      const application = newApplication({
        ...{ command: 'kvapp', place: 'all', hang_ms: 1000, log: () => undefined, consumer },
        run: (options) => {
          source = options.source;
          return {} as never;
        },
      });
      application.attach(forgetful, {} as Dispatcher, () => entry(0));
      return source.isRemembered(entry(0), decreeOf(NO_REQUEST, 'old'));
    });
    expect(requests).to.deep.equal([true, false]);
  });

  itWithMutants('does not save the state of a standby version', () => {
    expect(startedBeside('old').can_save).to.equal(true);
    expect(startedBeside('new').can_save).to.equal(false);
    expect(withMutant('waiting_saves', () => startedBeside('new').can_save)).to.equal(true);
  });

  it('refuses to save a standby, as when the leader restarts as the new version during a cutover', async () => {
    expect(await startedBeside('old').save(entry(1), 'state')).to.deep.equal({ open: [] });
    const outcome = await startedBeside('new').save(entry(1), 'state').then(String, String);
    expect(outcome).to.include('does not have the state of the active version');
  });
});

await loadMutantTests(import.meta.url);
