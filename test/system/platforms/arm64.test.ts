import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE, prepare, succeed } from '../package/systems/systems.js';
import { deep } from '../../support/depth.js';
import { PROJECT } from '../../support/project.js';
import { lacks } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { describeGuest } from './guest.js';
import { capture, CAPTURE_SUMMARY, cluster, FAILOVER_SUMMARY, format, report } from './scripts.js';

/** The guest is Debian 13. */

/** The path of an official Node.js release for arm64, which `npm run package` needs. */
const ARCHIVE = process.env['NODE_ARM64_ARCHIVE'];

/** The short list makes the capture use leases, mappings and SQLite's locks through the native module. */
const SCENARIOS = deep('short_mapping,long_mapping,journal_commits', 'named,journals');

/** The root disk has no package database, so dpkg does not know that the C library is installed. */
const INSTALL_DEB = `mkdir -p /var/lib/dpkg
dpkg --install --force-depends --force-bad-path --force-unsafe-io packages/*_arm64.deb`;

describeGuest('the checkout on arm64', 'arm64', (guest) => {
  before(async () => {
    await prepare('node-arm64');
    await guest.install({ runtime: join(CACHE, 'node-arm64') });
  });

  it('loses no acknowledged write in a failover, and passes the capture test', async () => {
    const output = await guest.run(`${format('ext4')}
      ${cluster('failover')}
      ${capture(`--scenarios ${SCENARIOS}`)}`);
    report(output, FAILOVER_SUMMARY);
    report(output, CAPTURE_SUMMARY);
  });
});

describeGuest(
  'the packages for arm64',
  'arm64',
  (guest) => {
    const directory = useTempDirectory('suite');

    before(async () => {
      const packages = join(directory(), 'packages');
      const build = [join(PROJECT, 'packaging/build.sh'), ARCHIVE!];
      await succeed(build, { PACKAGE_DIR: packages, INIT_CWD: process.cwd() });
      // The host unpacks the archive, which would take minutes under emulation.
      const unpacked = join(directory(), 'unpacked');
      const archive = readdirSync(packages).find((name) => name.endsWith('-arm64.tar.gz'))!;
      mkdirSync(unpacked);
      await succeed(['tar', '-xf', join(packages, archive), '-C', unpacked, '--strip-components=1']);
      await guest.install({ packages, unpacked });
    });

    for (const [title, install, paxosd] of [
      ['the .deb', INSTALL_DEB, '/usr/bin/paxosd'],
      [
        'the .tar.gz and its own C library',
        'mkdir /paxosd && mount --bind unpacked /paxosd',
        '/paxosd/paxosd',
      ],
    ] as const) {
      it(`lose no acknowledged write in a failover, with ${title}`, async () => {
        report(
          await guest.run(`${install}\n${format('ext4')}\n${cluster('failover', paxosd)}`),
          FAILOVER_SUMMARY,
        );
      });
    }
  },
  lacks('an official Node.js archive in NODE_ARM64_ARCHIVE', ARCHIVE !== undefined),
);
