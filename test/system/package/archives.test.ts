import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { readText } from '../../project/docs/markdown.js';
import { PROJECT, runToEnd } from '../../support/process.js';
import { describeUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const CONTENTS = 'not the real archive';
const BUNDLED = /^nodejs==([\d.]+)/m.exec(readText('packaging/runtime-x64.txt'))![1]!;

describeUnless(lacksPrograms('dpkg-deb', 'readelf'))('packaging: a supplied Node.js archive', () => {
  const directory = useTempDirectory();

  /** Returns the error of a build with this file, and with a checksum of `listed` beside it. */
  async function errorOf(name: string, listed?: string): Promise<string> {
    await writeFile(join(directory(), name), CONTENTS);
    if (listed !== undefined) {
      const checksum = createHash('sha256').update(listed).digest('hex');
      await writeFile(join(directory(), 'SHASUMS256.txt'), `${checksum}  ${name}\n`);
    }
    const { code, stderr } = await runToEnd([`${PROJECT}packaging/build.sh`, join(directory(), name)]);
    expect(code).to.equal(1);
    return stderr;
  }

  for (const arch of ['x64', 'arm64']) {
    it(`of the bundled release for ${arch} must match the pinned checksum, whatever lies beside it`, async () => {
      expect(await errorOf(`node-v${BUNDLED}-linux-${arch}.tar.xz`, CONTENTS)).to.include(
        'does not match its checksum in packaging/node-archives.txt',
      );
    });
  }

  it('of another release is unpacked only if it matches the SHASUMS256.txt beside it', async () => {
    const name = 'node-v26.99.0-linux-x64.tar.xz';
    expect(await errorOf(name)).to.include('has no checksum');
    expect(await errorOf(name, 'other contents')).to.match(
      /does not match its checksum in .*SHASUMS256\.txt/,
    );
    expect(await errorOf(name, CONTENTS)).to.include('is not a Node.js archive');
  });
});
