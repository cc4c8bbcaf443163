import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { instrument, INSTRUMENTED_FILES, staleRows } from '../../../tools/mutants/instrument.js';
import { read, ROOT } from './source-files.js';

const QUORUM = 'src/core/types/quorum.ts';

describe('code base, the rows of tools/mutants', () => {
  for (const file of INSTRUMENTED_FILES) {
    it(`apply to ${file}`, () => {
      expect(staleRows(file, existsSync(`${ROOT}/${file}`) ? read(file) : undefined).join('\n')).to.equal('');
    });
  }

  it('are stale if their match is missing or ambiguous, or their file is missing', () => {
    const stale = 'the row quorum_one_short is stale: ';
    expect(staleRows(QUORUM, '').join()).to.match(new RegExp(`${stale}.* occurs 0 times in ${QUORUM}`));
    expect(staleRows(QUORUM, read(QUORUM).repeat(2)).join()).to.match(
      new RegExp(`${stale}.* occurs 2 times`),
    );
    expect(staleRows(QUORUM, undefined).join()).to.include(`${stale}${QUORUM} does not exist`);
  });

  it('are omitted from the build if they are stale', () => {
    expect(instrument(QUORUM, read(QUORUM))).to.include('mutants.quorum_one_short');
    expect(instrument(QUORUM, read(QUORUM).repeat(2))).not.to.include('mutants.quorum_one_short');
  });
});
