import { expect } from 'chai';
import type { AuditParts } from '../../../src/app/audit/parts.js';
import { Repair } from '../../../src/app/audit/repair.js';
import type { Sample, Sampler } from '../../../src/app/audit/sampler.js';
import { entry } from '../../../src/core/types/ids.js';
import type { Finding } from '../../../src/journal/application-metadata.js';

const DAMAGED_SAMPLE = { draft: { entry: entry(10) }, fingerprint: { text: '' }, damage: 'a bad page' };

const OPTIONS = {
  sampler: {} as Sampler,
  shortenReplay: () => Promise.resolve(),
  verifiedTo: () => entry(0),
  hasAllVotes: () => true,
  onChange: () => undefined,
};

/** A leader with only the parts that record a finding. */
class Harness {
  readonly proposer: { term: object | undefined } = { term: {} };
  readonly application = { runs: 1, answers: {}, reassess: () => undefined };
  readonly repair = new Repair(
    {
      state: { proposer: this.proposer, learner: { skips: [] }, clients: { answers: {} } },
      application: this.application,
      note: { verified_to: entry(0) },
      log: () => undefined,
    } as unknown as AuditParts,
    OPTIONS,
  );

  findDamage(): void {
    this.repair.onDifference(DAMAGED_SAMPLE as Sample, undefined);
  }
}

describe('Repair', () => {
  it('withholds the responses of the process whose state is wrong, but not those of the next', () => {
    const harness = new Harness();
    expect(harness.repair.is_condemned).to.equal(false);
    harness.findDamage();
    expect(harness.repair.is_condemned).to.equal(true);
    harness.application.runs++;
    expect(harness.repair.is_condemned).to.equal(false);
  });

  it('still withholds them after a step-down, because the core would cache them for a later term', () => {
    const harness = new Harness();
    harness.findDamage();
    harness.proposer.term = undefined;
    expect(harness.repair.is_condemned).to.equal(true);
  });

  describe('labels a set-aside state', () => {
    /** Leads under the version of entry 10, and then differs as a follower under that of entry `at`. */
    async function kindAfterLeading(at: number, later_skips: readonly object[] = []): Promise<string> {
      const proposer: { term: object | undefined } = { term: { gap: 0, inherited: [] } };
      const active_version = { version: 'v1', at: 10 };
      const membership = { members: [], voters: [0] };
      const skips: object[] = [];
      const note = {
        verified_to: entry(0),
        keep: (change: object) => Promise.resolve(void Object.assign(note, change)),
      };
      const added = Promise.withResolvers<{ kind: string }>();
      const repair = new Repair(
        {
          state: {
            config: { self: 0 },
            proposer,
            learner: { skips, active_version, membership },
            clients: { answers: {} },
          },
          application: { is_everywhere: true, answers: {}, reassess: () => 0, rebuild: () => 0 },
          snapshots: {
            drafts: { discard: () => undefined },
            set_aside: { add: (_: string, state: { kind: string }) => added.resolve(state) },
          },
          note,
          time: { now_ms: () => 0 },
          isUpgrading: () => false,
          log: () => undefined,
        } as unknown as AuditParts,
        OPTIONS,
      );
      repair.poll();
      proposer.term = undefined;
      active_version.at = at;
      skips.push(...later_skips);
      repair.onDifference(DAMAGED_SAMPLE as Sample, undefined);
      repair.poll();
      return (await added.promise).kind;
    }

    it('as seen by clients if the node has led since it was verified', async () => {
      expect(await kindAfterLeading(10)).to.equal('leader');
    });

    it('as seen by clients after a skip, which leaves the database in place', async () => {
      expect(await kindAfterLeading(10, [{ entry: 15, at: 16 }])).to.equal('leader');
    });

    it('as unseen if a cutover has since replaced the state with which the node led', async () => {
      expect(await kindAfterLeading(20)).to.equal('follower');
    });
  });

  describe('on a challenged leader that reproduces its own state', () => {
    /** Its last verified snapshot is that of entry 10, and it has rebuilt its state from that of `start_entry`. */
    async function isCheckedAfterRebuild(start_entry: number, active_version?: object): Promise<boolean> {
      const result = 'sqlite:own:';
      const finding = { stage: 'rebuilding', entry: 30, basis: 0, result, reference: 'sqlite:other:' };
      const ended = Promise.withResolvers<undefined>();
      const repair = new Repair(
        {
          state: {
            config: { self: 0 },
            proposer: {},
            learner: { skips: [], active_version, membership: { members: [], voters: [0] } },
            clients: { answers: { version: 'v2' } },
          },
          application: { start_entry, answers: {}, reassess: () => 0 },
          snapshots: { drafts: { discard: () => undefined } },
          note: { verified_to: entry(10), finding: { ...finding, is_challenged: true }, keep: () => 0 },
          time: { now_ms: () => 0 },
          log: () => undefined,
        } as unknown as AuditParts,
        {
          ...OPTIONS,
          sampler: { take: () => ({ fingerprint: { text: result } }) } as unknown as Sampler,
          verifiedTo: () => entry(10),
          onChange: () => ended.resolve(undefined),
        },
      );
      repair.poll();
      await ended.promise;
      expect(repair.doubt).to.equal(undefined);
      return !repair.is_unchecked;
    }

    it('counts a rebuild from a verified snapshot as a check', async () => {
      expect(await isCheckedAfterRebuild(10)).to.equal(true);
    });

    it('counts one from the snapshot of a cutover, which the log names', async () => {
      expect(await isCheckedAfterRebuild(20, { version: 'v2', at: 0, from: 20 })).to.equal(true);
    });

    it('leaves the decision to the followers if its snapshot may contain the difference', async () => {
      expect(await isCheckedAfterRebuild(20)).to.equal(false);
    });
  });

  it('starts a standby from the newest snapshot, although the active version has adopted an earlier one', () => {
    const finding = { stage: 'adopted', entry: 20, basis: 10, source: 30 } as Finding;
    const baseOf = (version: string): number | undefined =>
      new Repair(
        {
          state: {
            proposer: {},
            learner: { skips: [], active_version: { version: 'v1', at: 10 } },
            clients: { answers: { version } },
          },
          application: { answers: {} },
          snapshots: { kept: [30, 40] },
          note: { verified_to: entry(0), finding, conceded_at: 10 },
        } as unknown as AuditParts,
        OPTIONS,
      ).base;
    expect(baseOf('v1')).to.equal(30);
    expect(baseOf('v2')).to.equal(undefined);
  });
});
