/** `paxosd setup NAME --upgrade FILE`: installs a .deb on every machine, in a rolling restart. */
import { createHash } from 'node:crypto';
import { describeError } from '../../../common/errors.js';
import { readWholeFile } from '../../../common/file-io.js';
import { OptionError } from '../../../index.js';
import { print } from '../../terminal/print.js';
import type { Machines } from './machines.js';
import type { NodeUpdate } from './restart-executor.js';
import { rollOut, type RunOptions } from './rolling-restart.js';
import { errorIn, type MachineShell } from './shell.js';
import type { RemoteNode } from './remote-node.js';
import { refuseIfAny, survey } from './survey.js';
import { upgradeObstacles } from './upgrade-check.js';

/** packaging/prerm.sh lets the package be replaced below a process with this name. */
const PROCESS_NAME = 'paxosd-upgrade';

/** The remote shell holds one request in memory. */
const CHUNK_BYTES = 4 * 1024 * 1024;

const PACKAGE = '"$bulk/paxosd.deb"';
const APT_INSTALL = `apt-get install --yes --reinstall -o DPkg::Lock::Timeout=60 ${PACKAGE}`;

/** A package that is rebuilt for a fix in its runtime has the same version, so the files are compared. */
const IS_INSTALLED = `[ "$(dpkg-query --show --showformat '\${db:Status-Status}' paxosd)" = installed ]
  [ "$(dpkg-query --control-show paxosd md5sums)" = "$(dpkg-deb --info ${PACKAGE} md5sums)" ]`;

function checkScript(name: string): string {
  return `fail() { echo "$*" >&2; exit 1; }
    [ "$(command -v paxosd)" = /usr/bin/paxosd ] && installed=$(dpkg-query --show --showformat '\${Version}' paxosd) ||
      fail 'Its paxosd is not from a .deb. Upgrade it by hand.'
    [ "$(dpkg-deb --field ${PACKAGE} Package)" = paxosd ] || fail 'The file is not the .deb of paxosd.'
    [ "$(dpkg-deb --field ${PACKAGE} Architecture)" = "$(dpkg --print-architecture)" ] ||
      fail 'The package is for another architecture. Upgrade this cluster by hand.'
    version=$(dpkg-deb --field ${PACKAGE} Version)
    dpkg --compare-versions "$version" ge "$installed" ||
      fail "$version is older than $installed, and downgrades are not supported."
    others=$(systemctl list-units --plain --no-legend --state active,activating 'paxosd*.service' | cut -d ' ' -f 1 |
      grep -vxF paxosd@${name}.service || true)
    [ -z "$others" ] || fail 'These nodes use the same package, and would have to stop too:' $others. Upgrade the machine by hand.
    ${APT_INSTALL} --simulate >/dev/null
    echo "$version"`;
}

export async function upgrade(machines: Machines, file: string, options: RunOptions): Promise<void> {
  const contents = await readWholeFile(file).catch((error: unknown) => {
    throw new OptionError(`--upgrade: cannot read ${file}: ${describeError(error)}`);
  });
  // This loads the last module that the command needs, so its own files may be replaced afterwards.
  const { nodes } = await survey(machines);
  process.title = PROCESS_NAME;
  print(`Copying ${file} to ${nodes.map(({ shell }) => shell.host).join(', ')}.\n`);
  await Promise.all(nodes.map(({ shell }) => upload(shell, contents)));
  const obstacles: string[] = [];
  const updates = new Map<RemoteNode, NodeUpdate>();
  let version = '';
  for (const node of nodes) {
    const result = await node.shell.attempt(checkScript(machines.name));
    if (result.code === 0) {
      version = result.stdout.trim();
      obstacles.push(...(await upgradeObstacles(node, PACKAGE)));
    } else obstacles.push(`${node.shell.host}: ${errorIn(result)}`);
    // An interrupted upgrade may have left the node stopped.
    const script = `${IS_INSTALLED}; systemctl is-active paxosd@${machines.name}`;
    if ((await node.shell.attempt(script)).code !== 0) {
      updates.set(node, { files: [], while_stopped: APT_INSTALL });
    }
  }
  const operation = `upgrade ${machines.name}`;
  refuseIfAny(operation, [...new Set(obstacles)]);
  const summary = `Install paxosd ${version}. Read its upgrade notes first, because a failed upgrade is not reverted.`;
  const way_back = 'The two releases can run together meanwhile. Downgrades are not supported.';
  await rollOut(machines, nodes, { operation, summary, updates, way_back }, options);
  print(`All nodes of ${machines.name} run paxosd ${version}.\n`);
}

async function upload(shell: MachineShell, contents: Buffer): Promise<void> {
  for (let offset = 0; offset < contents.length; offset += CHUNK_BYTES) {
    await shell.run(`cat >> ${PACKAGE}`, contents.subarray(offset, offset + CHUNK_BYTES));
  }
  const checksum = createHash('sha256').update(contents).digest('hex');
  await shell.run(`echo ${checksum} ${PACKAGE} | sha256sum --check --quiet`);
}
