import { existsSync } from 'node:fs';
import { expect } from 'chai';
import { readText } from '../../project/docs/markdown.js';
import { lacks } from '../../support/skipping.js';
import { archiveOver, bootWithPaxosd, wrappingContainerfile, writeFiles } from './systems/images.js';
import { describeSystems, prepare, succeed, useSite, type System } from './systems/systems.js';

/** Runs one node with the real s6-overlay under Docker. programs/home-assistant.ts covers a cluster. */

/** The unpacked archives of a release, which no package registry has. */
const OVERLAY = `${process.env['PROGRAM_SOURCES']}/s6-overlay`;

/** Like an image of linuxserver.io, this gives its data to the user in $PUID at each start. */
const FILES = {
  Containerfile:
    'FROM installed\nCOPY root /\nRUN chmod -R +x /etc/cont-* /etc/services.d && useradd --uid 1000 abc',
  'root/notes.py': readText('examples/notes/notes.py'),
  'root/etc/cont-init.d/owner': '#!/command/with-contenv sh\nchown -R "$PUID" /data',
  'root/etc/services.d/notes/run': `#!/bin/sh
    echo $$ > /run/notes.pid
    exec s6-setuidgid abc python3 /notes.py 8000 /data/notes.db`,
  'root/etc/cont-finish.d/record': '#!/bin/sh\necho orderly >> /data/stops',
};

const SETTINGS = [
  'PUID=1000',
  'PAXOSD_KEEP=/data/',
  'PAXOSD_FRONT=127.0.0.1:8090=8000',
  'PAXOSD_HTTP=127.0.0.1:8001',
  'PAXOSD_LISTEN=127.0.0.1:7001',
  'PAXOSD_DATA_DIR=/var/lib/paxosd/node',
];
const RUN = `docker run --network host --volume notes:/data --volume node:/var/lib/paxosd --env ${SETTINGS.join(' --env ')}`;
const EXEC = 'docker exec notes /paxosd/paxosd exec';
const LIST = 'curl --fail 127.0.0.1:8090';

function declareSteps(): void {
  const site = useSite();
  let system: System;

  before(async () => {
    await prepare('python');
    await succeed(['cp', '-aH', OVERLAY, site().files]);
    system = (await bootWithPaxosd(site(), [1]))[0]!;
    await writeFiles(system, FILES);
    await system.write('notes.Containerfile', wrappingContainerfile(['/init']));
    await system.run(`${archiveOver('python', '/mnt/files/s6-overlay')} | docker import - installed
      docker build --tag notes --file image/Containerfile image
      docker build --tag notes-replicated - < notes.Containerfile
      ${RUN} --rm --entrypoint /paxosd/paxosd notes-replicated init`);
  });

  afterEach(async function () {
    if (this.currentTest?.state !== 'failed') return;
    process.stderr.write((await system.attempt('docker logs --tail 50 notes 2>&1')).stdout);
  });

  it('names the missing capability', async () => {
    const { code, stderr } = await system.attempt(`${RUN} --rm notes-replicated`);
    expect(code).to.not.equal(0);
    expect(stderr, stderr).to.include('cap_add: [SYS_ADMIN]');
  });

  it('starts the services', async () => {
    await system.run(`${RUN} --detach --name notes --cap-add SYS_ADMIN notes-replicated`);
    await system.until('curl --fail 127.0.0.1:8001/primary');
    await system.run(`${LIST} --data text=first`);
  });

  it('runs a command among the services, as their user and with a terminal', async () => {
    const script = `sh -c 'id -un; cat /proc/1/comm /proc/$(cat /run/notes.pid)/comm; exit 7'`;
    for (const exec of [EXEC, EXEC.replace('exec', 'exec --tty')]) {
      const { code, stdout, stderr } = await system.attempt(`${exec} --user abc -- ${script}`);
      expect(stdout.trim().split(/\s+/), stderr).to.deep.equal(['abc', 's6-svscan', 'python3']);
      expect(code).to.equal(7);
    }
  });

  it('starts /init again in the same container after it has halted', async () => {
    await system.attempt(`${EXEC} -- /run/s6/basedir/bin/halt`);
    await system.until(`docker logs notes 2>&1 | grep --count '"keep-runs"'`, '2');
    await system.until(LIST, 'first');
  });

  it('lets s6 shut down, and replicates what it writes meanwhile', async () => {
    await system.run('docker stop --time 120 notes');
    expect(await system.run('docker wait notes')).to.equal('0\n');
    expect(await system.run('docker logs notes 2>&1')).to.not.match(/keep-(killed|unsupervised)/);
    await system.run('docker start notes');
    await system.until(LIST, 'first');
    expect(await system.run(`${EXEC} -- cat /data/stops`)).to.equal('orderly\norderly\n');
  });
}

describeSystems(
  'an image with s6-overlay',
  declareSteps,
  lacks('$PROGRAM_SOURCES/s6-overlay', existsSync(OVERLAY)),
);
