import { expect } from 'chai';
import type { AuditParts } from '../../../src/app/audit/parts.js';
import { Repair } from '../../../src/app/audit/repair.js';
import type { Sample, Sampler } from '../../../src/app/audit/sampler.js';
import { entry } from '../../../src/core/types/ids.js';

const DAMAGED_SAMPLE = { draft: { entry: entry(10) }, fingerprint: { text: '' }, damage: 'a bad page' };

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
    {
      sampler: {} as Sampler,
      verifiedTo: () => entry(0),
      hasAllVotes: () => true,
      onChange: () => undefined,
    },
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
});
