import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { seal, unseal } from '../../src/backup/continuous/envelope.js';
import { isCompressible } from '../../src/common/compressible.js';

describe('the compression of large buffers', () => {
  const [random, text] = [randomBytes(1 << 20), Buffer.from('a line of text\n'.repeat(70_000))];

  it('is skipped only if samples from the whole buffer do not shrink', () => {
    const inputs = [random, text, Buffer.concat([random, text]), Buffer.concat([text, random])];
    expect(inputs.map(isCompressible)).to.deep.equal([false, true, true, true]);
  });

  it('leaves a backup object readable either way', async () => {
    for (const bytes of [random, text]) {
      const sealed = await seal('name', bytes, undefined);
      expect(sealed.length < bytes.length).to.equal(bytes === text);
      expect((await unseal('name', sealed, undefined)).equals(bytes)).to.equal(true);
    }
  });
});
