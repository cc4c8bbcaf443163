/** Parses the flags, and starts `run.ts` in namespaces whose processes, mounts and links end with it. */
import { Command, Option } from 'commander';
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { unshareCommand, whyNoNamespaces } from '../../faults/support/namespaces.js';
import { STRACE } from '../../faults/support/strace.js';
import { PROJECT } from '../../../support/project.js';
import { parsePositive } from '../options.js';
import { faultGroups } from './faults.js';
import { WORKLOADS, type Options } from './options.js';

/** The first process of a PID namespace must reap orphans, which a shell does while it waits. */
const INIT = ['sh', '-c', '"$@"; exit $?', 'sh'];

const command = new Command('soak:keep')
  .description('Run a replicated program under full write load and faults, and check its data and resources.')
  .requiredOption('--minutes <n>', 'duration of the load', parsePositive)
  .addOption(
    new Option('--program <name>', 'the program to replicate')
      .choices(Object.keys(WORKLOADS))
      .default('streams'),
  )
  .option('--seed <n>', 'seed of the order of the faults', parsePositive, randomInt(1, 2 ** 31))
  .option('--volume-mib <n>', "size of each machine's volume", parsePositive, 768)
  .option('--upgrade-from <dir>', 'built checkout of an earlier release to start with', (path) =>
    resolve(path),
  )
  .option('--leader-timeout-ms <ms>', 'leader timeout, for a busy machine', parsePositive)
  .option('--faults <regexp>', 'inject only the faults whose names match');
const options = command.parse().opts<Options>();

const missing = process.getuid?.() === 0 && STRACE ? whyNoNamespaces() : 'it needs root and strace';
if (missing !== undefined) command.error(`cannot run the soak test: ${missing}`);
if (faultGroups(options.faults).length === 0) {
  const names = faultGroups().flatMap((group) => group.map(({ name }) => name));
  command.error(`--faults matches none of these faults:\n${names.join('\n')}`);
}

const script = join(PROJECT, 'dist/test/system/soak/keep/run.js');
const [file, ...words] = unshareCommand();
const child = spawn(file, [...words, ...INIT, process.execPath, script, JSON.stringify(options)], {
  env: { ...process.env, TMPDIR: mkdtempSync(join(tmpdir(), 'paxosd-soak-')) },
  stdio: ['pipe', 'inherit', 'inherit'],
  detached: true,
});
// Killing the run could leave a frozen file system. At the end of its input, it ends the fault and checks the data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.stdin.end());
await once(child, 'exit');
process.exitCode = child.exitCode ?? 1;
