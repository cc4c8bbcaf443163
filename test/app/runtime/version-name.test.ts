import { expect } from 'chai';
import { versionName, type VersionNameInputs } from '../../../src/app/runtime/version-name.js';

function nameOf(inputs: Partial<VersionNameInputs>): string | undefined {
  return versionName({ version: 'a', alias: undefined, active: 'a', diverged_from: undefined, ...inputs });
}

describe('the name under which a node runs its application', () => {
  it('is the detected one unless the active version has the same base', () => {
    expect(nameOf({ active: undefined })).to.equal('a');
    expect(nameOf({ active: 'b', diverged_from: 'b' })).to.equal('a');
    expect(nameOf({ version: undefined })).to.equal(undefined);
  });

  it('is the successor of the active version after a divergence, until that successor is active', () => {
    expect(nameOf({ diverged_from: 'a' })).to.equal('a+changed.1');
    expect(nameOf({ diverged_from: 'a', active: 'a+changed.1' })).to.equal('a+changed.1');
    expect(nameOf({ active: 'a+changed.1' }), 'after a restart').to.equal('a+changed.1');
    expect(nameOf({ diverged_from: 'a+changed.9', active: 'a+changed.9' })).to.equal('a+changed.10');
  });

  it('is the name from release 0.3.0 while that is active', () => {
    expect(nameOf({ alias: 'old', active: 'old' })).to.equal('old');
    expect(nameOf({ alias: 'old', active: 'b' })).to.equal('a');
  });
});
