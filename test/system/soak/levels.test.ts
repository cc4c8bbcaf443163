import { expect } from 'chai';
import { compareThirds, type Measurement } from './levels.js';

describe('the comparison of resources in a soak test', () => {
  /** An undefined value is a reading without the process. */
  function failures(resource: Measurement['resource'], values: (number | undefined)[]): string[] {
    const readings = values.map((value) =>
      value === undefined ? [] : [{ subject: 'node', resource, value }],
    );
    return compareThirds(readings).flatMap(({ text, is_level }) => (is_level ? [] : [text]));
  }

  it('accepts a warm-up and a single peak', () => {
    expect(failures('memory_mib', [50, 80, 95, 100, 101, 100, 102, 150, 101])).to.eql([]);
  });

  it('accepts memory that alternates between two sizes', () => {
    const mostly_low = [170, 195, 170, 195, 170, 195, 170];
    const mostly_high = [195, 170, 195, 170, 195, 170, 195];
    expect(failures('memory_mib', [...mostly_low, ...mostly_low, ...mostly_high])).to.eql([]);
  });

  it('detects continued growth', () => {
    const leaking = Array.from({ length: 21 }, (_, i) => 170 + 25 * (i % 2) + 4 * i);
    expect(failures('memory_mib', leaking)).to.have.length(1);
    expect(failures('descriptors', [100, 110, 120])).to.eql(['node: descriptors 110, then 120']);
  });

  it('detects a restart, which would hide a leak', () => {
    expect(failures('memory_mib', [100, 100, undefined])).to.eql(['node has exited']);
  });

  it('fails without readings', () => {
    expect(failures('disk_mib', [])).to.eql(['the run was too short for a comparison']);
  });
});
