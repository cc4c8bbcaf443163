import { expect } from 'chai';
import { versionName, type VersionNameInputs } from '../../../src/app/runtime/version-name.js';

function nameOf(inputs: Partial<VersionNameInputs>): string | undefined {
  return versionName({ version: 'a', alias: undefined, active: 'a', ...inputs });
}

describe('the name under which a node runs its application', () => {
  it('is the detected one unless the active version has the same base', () => {
    expect(nameOf({ active: undefined })).to.equal('a');
    expect(nameOf({ active: 'b' })).to.equal('a');
    expect(nameOf({ version: undefined })).to.equal(undefined);
  });

  it('is the name that release 1.1.0 derived for it, while that is active', () => {
    expect(nameOf({ active: 'a+changed.1' })).to.equal('a+changed.1');
    expect(nameOf({ active: 'b+changed.1' })).to.equal('a');
  });

  it('is the name from release 0.3.0 while that is active', () => {
    expect(nameOf({ alias: 'old', active: 'old' })).to.equal('old');
    expect(nameOf({ alias: 'old', active: 'b' })).to.equal('a');
  });
});
