import { createHash } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { PROJECT, runToEnd } from '../../support/process.js';
import { describeUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const CONTENTS = 'not the real archive';

describeUnless(lacksPrograms('dpkg-deb', 'readelf', 'curl', 'xz'))('packaging: the Node.js archive', () => {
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

  /** Returns the error of a build without arguments, from a local mirror whose latest release is `version`. */
  async function errorOfDownload(version: string, is_altered = false): Promise<string> {
    const [release, tree] = [join(directory(), 'latest-v26.x'), join(directory(), 'node')];
    const name = `node-v${version}-linux-x64.tar.xz`;
    const numbers = version.split('.');
    const header = ['MAJOR', 'MINOR', 'PATCH'].map(
      (part, i) => `#define NODE_${part}_VERSION ${numbers[i]}\n`,
    );
    for (const path of [release, `${tree}/bin`, `${tree}/include/node`]) {
      await mkdir(path, { recursive: true });
    }
    await writeFile(`${tree}/include/node/node_version.h`, header.join(''));
    await writeFile(`${tree}/LICENSE`, '');
    await writeFile(`${tree}/bin/node`, await readFile('/bin/true'));
    await runToEnd(['tar', '-cJf', join(release, name), 'node'], { cwd: directory() });
    const listed = is_altered ? CONTENTS : await readFile(join(release, name));
    const checksum = createHash('sha256').update(listed).digest('hex');
    await writeFile(join(release, 'SHASUMS256.txt'), `${checksum}  ${name}\n`);
    const env = { NODEJS_ORG_MIRROR: `file://${directory()}` };
    const { code, stderr } = await runToEnd([`${PROJECT}packaging/build.sh`], { env });
    expect(code).to.equal(1);
    return stderr;
  }

  it('is downloaded by default, and must match its checksum', async () => {
    expect(await errorOfDownload('26.99.0', true)).to.include('does not match its checksum');
  });

  it('is refused if it has known vulnerabilities', async () => {
    expect(await errorOfDownload('26.10.0')).to.match(/Node\.js 26\.10\.0 for \w+ lacks the security fixes/);
  });

  it('is unpacked only if it matches the SHASUMS256.txt beside it', async () => {
    const name = 'node-v26.99.0-linux-x64.tar.xz';
    expect(await errorOf(name)).to.include('has no checksum');
    expect(await errorOf(name, 'other contents')).to.match(
      /does not match its checksum in .*SHASUMS256\.txt/,
    );
    expect(await errorOf(name, CONTENTS)).to.include('is not a Node.js archive');
  });
});
