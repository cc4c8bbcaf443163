import { expect } from 'chai';
import type { ActiveVersion } from '../../../src/core/types/app-version.js';
import { entry } from '../../../src/core/types/ids.js';
import { ResponseCheck } from '../../../src/app/runtime/divergence/response-check.js';
import { DivergenceHandler } from '../../../src/app/runtime/divergence/divergence-handler.js';
import { AppRole } from '../../../src/app/runtime/app-role.js';
import { Standby } from '../../../src/app/runtime/divergence/standby.js';
import { MemoryRecord } from './memory-record.js';

/** A node that runs version `old` of its application until a test says otherwise, and what it does about it. */
class Harness {
  readonly done: string[] = [];
  deciding: ActiveVersion | undefined;
  version: string | undefined = 'old';
  readonly role: AppRole;

  constructor() {
    const told = new MemoryRecord();
    const driver = { dispatch: ({ type }: { readonly type: string }) => void this.done.push(type) };
    const reload = (): void => void this.done.push('begins anew');
    const common = { driver, reload, version: () => this.version, done: () => entry(20) };
    this.role = new AppRole({
      ...common,
      deciding: () => this.deciding,
      skips: () => [],
      next: () => entry(20),
      divergence: new DivergenceHandler({
        ...{ ...common, check: new ResponseCheck(told), leads: () => false, onChanged: () => undefined },
        log: () => undefined,
      }),
      standby: new Standby(told),
      forget: () => undefined,
    });
  }

  /** The log names versions, one after the other, before the node looks again. Returns what it does. */
  read(...named: readonly ActiveVersion[]): string[] {
    this.done.length = 0;
    for (const one of named) this.deciding = one;
    this.role.poll();
    return this.done;
  }
}

describe('server, which version of the application answers', () => {
  const first = { version: 'old', at: entry(1) };
  const next = { version: 'new', from: entry(30), at: entry(30) };
  const back = { version: 'old', from: entry(50), at: entry(50) };

  it('is the one that the log names, and an application of it goes on', () => {
    const harness = new Harness();
    harness.role.attached(entry(0), true);
    expect(harness.read(first)).to.deep.equal([]);
    expect(harness.read(next)).to.deep.equal([]);
    expect(harness.role.waits).to.equal(true);
  });

  it('begins anew if an application has executed what another version decides', () => {
    const harness = new Harness();
    harness.deciding = first;
    harness.role.attached(entry(0), true);
    expect(harness.read({ version: 'new', from: entry(10), at: entry(25) })).to.deep.equal(['begins anew']);
    // As long as the log names no version, any one answers: the node may have yet to read that it does.
    const unread = new Harness();
    unread.role.attached(entry(0), true);
    expect(unread.read({ version: 'new', at: entry(25) })).to.deep.equal(['begins anew']);
  });

  it('is looked at again when the version of the process is known only after that has connected', () => {
    const harness = new Harness();
    harness.deciding = first;
    harness.role.attached(entry(0), true);
    harness.version = 'new';
    expect(harness.read(), 'it has answered clients').to.deep.equal(['begins anew']);
    harness.role.detached();
    harness.role.attached(entry(0), true);
    expect(harness.role.waits).to.equal(true);
    harness.version = undefined;
    expect(harness.read(), 'it can’t be told, and counts as the one that decides').to.include('app-attached');
    expect(harness.role.waits).to.equal(false);
  });

  it('begins anew with what another one has decided in between, whether its node has read of that one by itself or not', () => {
    for (const groups of [[[next], [back]], [[next, back]]]) {
      const harness = new Harness();
      harness.deciding = first;
      harness.role.attached(entry(0), true);
      expect(groups.map((named) => [...harness.read(...named)]).at(-1)).to.deep.equal(['begins anew']);
    }
  });
});
