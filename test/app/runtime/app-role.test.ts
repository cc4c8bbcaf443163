import { expect } from 'chai';
import type { ActiveVersion } from '../../../src/core/types/app-version.js';
import { entry } from '../../../src/core/types/ids.js';
import { ResponseCheck } from '../../../src/app/runtime/divergence/response-check.js';
import { DivergenceHandler } from '../../../src/app/runtime/divergence/divergence-handler.js';
import { AppRole } from '../../../src/app/runtime/app-role.js';
import { Standby } from '../../../src/app/runtime/divergence/standby.js';
import { MemoryRecord } from './memory-record.js';

/** An `AppRole` for an application of version `old` by default, which records its actions. */
class Harness {
  readonly done: string[] = [];
  active_version: ActiveVersion | undefined;
  version: string | undefined = 'old';
  readonly role: AppRole;

  constructor() {
    const record = new MemoryRecord();
    const driver = { dispatch: ({ type }: { readonly type: string }) => void this.done.push(type) };
    const reload = (): void => void this.done.push('restarts');
    const common = { driver, reload, version: () => this.version, done: () => entry(20) };
    this.role = new AppRole({
      ...common,
      active_version: () => this.active_version,
      skips: () => [],
      next: () => entry(20),
      divergence: new DivergenceHandler({
        ...{
          ...common,
          check: new ResponseCheck(record),
          hasFinding: () => false,
          isCondemned: () => false,
          onDiverged: () => undefined,
        },
        log: () => undefined,
      }),
      standby: new Standby(record),
      forget: () => undefined,
    });
  }

  /** Applies these activations in order, then polls once. Returns the resulting actions. */
  read(...named: readonly ActiveVersion[]): string[] {
    this.done.length = 0;
    for (const one of named) this.active_version = one;
    this.role.poll();
    return this.done;
  }
}

describe('the role of an application version', () => {
  const first = { version: 'old', at: entry(1) };
  const next = { version: 'new', from: entry(30), at: entry(30) };
  const back = { version: 'old', from: entry(50), at: entry(50) };

  it('switches to standby without a restart when another version becomes active at a later entry', () => {
    const harness = new Harness();
    harness.role.attached(entry(0), true);
    expect(harness.read(first)).to.deep.equal([]);
    expect(harness.read(next)).to.deep.equal([]);
    expect(harness.role.is_standby).to.equal(true);
  });

  it('restarts an application that has executed entries for which another version is active', () => {
    const harness = new Harness();
    harness.active_version = first;
    harness.role.attached(entry(0), true);
    expect(harness.read({ version: 'new', from: entry(10), at: entry(25) })).to.deep.equal(['restarts']);
    // Any version may respond until the node has read the first activation in the log.
    const unread = new Harness();
    unread.role.attached(entry(0), true);
    expect(unread.read({ version: 'new', at: entry(25) })).to.deep.equal(['restarts']);
  });

  it('re-evaluates the role when the version is detected after the application has connected', () => {
    const harness = new Harness();
    harness.active_version = first;
    harness.role.attached(entry(0), true);
    harness.version = 'new';
    expect(harness.read(), 'it has responded to clients').to.deep.equal(['restarts']);
    harness.role.detached();
    harness.role.attached(entry(0), true);
    expect(harness.role.is_standby).to.equal(true);
    harness.version = undefined;
    expect(harness.read(), 'an unknown version counts as the active one').to.include('app-attached');
    expect(harness.role.is_standby).to.equal(false);
  });

  it('restarts a reactivated version, even if both activations are read in one poll', () => {
    for (const groups of [[[next], [back]], [[next, back]]]) {
      const harness = new Harness();
      harness.active_version = first;
      harness.role.attached(entry(0), true);
      expect(groups.map((named) => [...harness.read(...named)]).at(-1)).to.deep.equal(['restarts']);
    }
  });
});
