/** Starts `run.ts` in namespaces whose processes, mounts and links end with it. */
import { Option } from 'commander';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { positiveOption, randomSeed, type SeededTest } from '../../../runner/seeded-test.js';
import { unshareCommand, whyNoNamespaces } from '../../faults/support/namespaces.js';
import { STRACE } from '../../faults/support/strace.js';
import { PROJECT } from '../../../support/project.js';
import { faultGroups } from './faults.js';
import { WORKLOADS, type Options } from './options.js';

/** The first process of a PID namespace must reap orphans, which a shell does while it waits. */
const INIT = ['sh', '-c', '"$@"; exit $?', 'sh'];

function whyNotRunnable({ faults }: Options): string | undefined {
  const missing = process.getuid?.() === 0 && STRACE ? whyNoNamespaces() : 'it needs root and strace';
  if (missing !== undefined || faultGroups(faults).length > 0) return missing;
  const names = faultGroups().flatMap((group) => group.map(({ name }) => name));
  return `--faults matches none of these faults:\n${names.join('\n')}`;
}

async function runSeed(options: Options, signal: AbortSignal): Promise<string | undefined> {
  const script = join(PROJECT, 'dist/test/system/soak/keep/run.js');
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-soak-'));
  const [file, ...words] = unshareCommand();
  const child = spawn(file, [...words, ...INIT, process.execPath, script, JSON.stringify(options)], {
    env: { ...process.env, TMPDIR: directory },
    stdio: ['pipe', 'inherit', 'inherit'],
    detached: true,
  });
  // Killing the run could leave a frozen file system. At the end of its input, it ends the fault and checks the data.
  signal.addEventListener('abort', () => child.stdin.end());
  await once(child, 'exit');
  return child.exitCode === 0 ? undefined : `see ${directory}`;
}

export const test: SeededTest<Options> = {
  options: [
    positiveOption('--minutes <n>', 'duration of the load').makeOptionMandatory(),
    new Option('--program <name>', 'the program to replicate')
      .choices(Object.keys(WORKLOADS))
      .default('streams'),
    positiveOption('--volume-mib <n>', "size of each machine's volume", 768),
    new Option('--upgrade-from <dir>', 'built checkout of an earlier release to start with').argParser(
      (path) => resolve(path),
    ),
    positiveOption('--leader-timeout-ms <ms>', 'leader timeout, for a busy machine'),
    new Option('--faults <regexp>', 'inject only the faults whose names match'),
  ],
  defaultSeeds: randomSeed,
  async run(options, seeds) {
    const problem = whyNotRunnable(options);
    if (problem !== undefined) {
      seeds.failures.push(`to start the soak test: ${problem}`);
      return;
    }
    const signal = seeds.catchSignals();
    await seeds.each((seed) => runSeed({ ...options, seed }, signal));
  },
};
