import { expect } from 'chai';
import type { AuditParts } from '../../../src/app/audit/parts.js';
import { ReplayTrust, witnessedTo } from '../../../src/app/audit/replay-trust.js';
import { entry } from '../../../src/core/types/ids.js';
import type { AuditReport } from '../../../src/core/types/message.js';

class Harness {
  now_ms = 0;
  readonly active_version = { at: 1 };
  readonly application = { last_executed: 5 };
  readonly note = {
    verified_to: 0,
    keep: (change: object) => Promise.resolve(void Object.assign(this.note, change)),
  };
  readonly parts = {
    state: { learner: { active_version: this.active_version, skips: [] } },
    application: this.application,
    note: this.note,
    time: { now_ms: () => this.now_ms },
  } as unknown as AuditParts;
  readonly trust = new ReplayTrust(this.parts);

  /** The other members leave for this long, while the leader executes so many writes. */
  runAlone(duration_ms: number, writes: number): this {
    this.trust.poll(this.application.last_executed + 1, true);
    this.application.last_executed += writes;
    this.trust.poll(0, true);
    this.now_ms += duration_ms;
    this.trust.poll(0, true);
    return this;
  }
}

describe("the trust in a leader's replay", () => {
  it('is lost once the leader has executed writes alone for longer than a restart takes', () => {
    expect(new Harness().runAlone(30_000, 1).trust.is_lost).to.equal(true);
  });

  it('survives short absences, and long ones without a write', () => {
    const harness = new Harness().runAlone(20_000, 1).runAlone(20_000, 1).runAlone(3_600_000, 0);
    expect(harness.trust.is_lost).to.equal(false);
  });

  it('is lost if a member still reports, but its application does not advance', () => {
    const harness = new Harness();
    for (const now_ms of [0, 30_000]) {
      harness.now_ms = now_ms;
      harness.trust.poll(witnessedTo([{ is_able: true, applied: 5 } as AuditReport]), true);
    }
    expect(harness.trust.is_lost).to.equal(true);
  });

  it('survives a failover to a node whose last write the former leader has executed too', () => {
    const harness = new Harness();
    harness.trust.poll(6, false);
    for (const now_ms of [0, 30_000]) {
      harness.now_ms = now_ms;
      harness.trust.poll(0, true);
    }
    expect(harness.trust.is_lost).to.equal(false);
  });

  it('is lost unless a replay is shown to reproduce the verified state', async () => {
    const isLostAfter = async (replayed: string | undefined): Promise<boolean> => {
      const { trust } = new Harness();
      await trust.onReplayed(replayed, 'sqlite:a:');
      return trust.is_lost;
    };
    const results = await Promise.all(['sqlite:a:', 'sqlite:b:', undefined].map(isLostAfter));
    expect(results).to.deep.equal([false, true, true]);
  });

  it('stays lost after a restart of the node', () => {
    expect(new ReplayTrust(new Harness().runAlone(30_000, 1).parts).is_lost).to.equal(true);
  });

  it('returns when the members agree', () => {
    const { trust } = new Harness().runAlone(30_000, 1);
    trust.onAgreed({ entry: entry(7), fingerprint: 'sqlite:a:' });
    expect(trust.is_lost).to.equal(false);
  });

  it('starts anew with another version, whose replay need not reproduce an earlier state', () => {
    const harness = new Harness();
    harness.trust.onAgreed({ entry: entry(5), fingerprint: 'sqlite:a:' });
    harness.runAlone(30_000, 1).active_version.at = 9;
    expect([harness.trust.is_lost, harness.trust.agreement]).to.deep.equal([false, undefined]);
  });
});
