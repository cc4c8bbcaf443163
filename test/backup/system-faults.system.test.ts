import { expect } from 'chai';
import { Command } from 'commander';
import { hash } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';

import { readRecoverySource } from '../../src/backup/recovery-source.js';
import { addBackup } from '../../src/cli/commands/backup.js';
import { addRebuilding } from '../../src/cli/commands/rebuild.js';
import { standardError, standardOutput } from '../../src/common/output.js';
import { needsKey } from '../../src/cluster/endpoint/security.js';
import { describeError } from '../../src/common/errors.js';
import { libc } from '../../src/common/linux.js';
import { readBackupNote } from '../../src/server/backup/note.js';
import { itSlow } from '../support/depth.js';
import { useSharedCluster } from '../support/cluster-hooks.js';
import type { TestNode } from '../support/cluster.js';
import { PROJECT, runToEnd } from '../support/process.js';
import { backUp } from '../support/restoring.js';
import { useSystemFaults, type Fault } from '../support/system-faults.js';
import { SWEEP_TIMEOUT_MS, sweepFaults } from './fault-sweep.js';

/** Runs a command in this process, where its system calls can fail. Returns its error message, if any. */
async function run(words: readonly string[]): Promise<string | undefined> {
  const program = new Command().exitOverride();
  addBackup(program);
  addRebuilding(program);
  const outputs = [standardOutput, standardError];
  for (const output of outputs) output.write = () => undefined;
  try {
    return await program.parseAsync(words, { from: 'user' }).then(() => undefined, describeError);
  } finally {
    for (const output of outputs) Reflect.deleteProperty(output, 'write');
  }
}

/** The mode and the digest of each path, without lock files and the temporary files of a restore. */
function filesIn(directory: string): Record<string, string> {
  const files: Record<string, string> = {};
  for (const name of fs.readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    if (name === 'lock' || name.includes('.paxosd-restore-')) continue;
    const path = join(directory, name);
    const stats = fs.lstatSync(path);
    files[name] = `${stats.mode} ${stats.isFile() ? hash('sha1', fs.readFileSync(path)) : ''}`;
  }
  return files;
}

/** Verifies a data directory or a backup, and returns all of its state that is not random. */
async function stateIn(directory: string): Promise<object> {
  const source = await readRecoverySource(directory);
  try {
    await source.attachments.run();
    const { first, committed } = source.state.learner;
    let log = '';
    for await (const batch of source.entries(first)) log = hash('sha1', log + JSON.stringify(batch));
    const note = await readBackupNote(directory);
    return { first, committed, log, snapshots: source.snapshots, has_key: needsKey(directory), note };
  } finally {
    await source.close();
  }
}

describe('backup, restore and recover when the nth system call fails', function () {
  this.timeout(SWEEP_TIMEOUT_MS);
  const cluster = useSharedCluster(() => ({ nodes: 0 }));
  const faults = useSystemFaults(libc);
  const path = (...names: string[]): string => join(cluster().directory, ...names);
  const target = (): string => path('output', 'target');
  const storeOf = (name: string): string[] => [path(name, 'store'), '--backup-key', path(name, 'key')];
  const memberAt = (directory: string): string[] => [
    '--listen',
    node.name,
    '--ignore-running-members',
    '--data-dir',
    directory,
  ];
  /** Serves a replicated directory's snapshot, and a log with an attachment. */
  let node: TestNode;
  let one_off: string;

  async function unpack(archive: string, name: string): Promise<void> {
    fs.mkdirSync(path(name));
    await runToEnd(['tar', '-xzf', `${PROJECT}test/${archive}.tar.gz`, '-C', path(name)]);
  }

  async function startAndBackUp(member: TestNode, ...words: string[]): Promise<string> {
    const flags = ['--listen', member.name, '--ignore-running-members', '--data-dir', member.directory];
    expect(await run([...words, ...flags])).to.equal(undefined);
    await member.start();
    return backUp(cluster(), member);
  }

  before(async () => {
    await unpack('backup/fixtures/0.5.0-directory', 'directory');
    await unpack('backup/fixtures/0.5.0-database', 'database');
    node = await cluster().another();
    one_off = await startAndBackUp(node, 'restore', ...storeOf('directory'));
    expect(fs.readdirSync(join(one_off, 'attachments'))).to.not.be.empty;
  });

  interface Scenario {
    readonly words: readonly string[];
    /** A directory that must not change. */
    readonly source: string;
    readonly result: () => object | Promise<object>;
    readonly is_target_present?: boolean;
  }

  async function sweep({ words, source, result, is_target_present = false }: Scenario): Promise<void> {
    const reset = (): void => {
      fs.rmSync(path('output'), { recursive: true, force: true });
      fs.mkdirSync(is_target_present ? target() : path('output'), { recursive: true });
    };
    const original = filesIn(source);
    reset();
    expect(await run(words)).to.equal(undefined);
    const expected = await result();
    const trial = async (fault: Fault): Promise<void> => {
      reset();
      faults().arm(fault);
      const failure = await run(words);
      faults().disarm();
      if (fault.kind === 'short' || faults().first_failure === undefined) expect(failure).to.equal(undefined);
      if (failure !== undefined) {
        // A disk that still fails can prevent the removal of the partial output, which the error then names.
        const leftovers = fault.is_lasting ? /output remains.*: (.*)$/.exec(failure)?.[1] : undefined;
        for (const leftover of leftovers?.split(', ') ?? []) {
          fs.rmSync(leftover, { recursive: true, force: true });
        }
        expect(Object.keys(filesIn(path('output'))), failure).to.deep.equal(
          is_target_present ? ['target'] : [],
        );
        // Without temporary files, a repetition would only be the first run again.
        if (fs.readdirSync(is_target_present ? target() : path('output')).length === 0) return;
        expect(await run(words)).to.equal(undefined);
      }
      expect(await result()).to.deep.equal(expected);
    };
    await sweepFaults(faults(), trial);
    expect(filesIn(source)).to.deep.equal(original);
  }

  const state = (): Promise<object> => stateIn(target());
  const files = (): object => filesIn(path('output'));

  itSlow('takes a whole backup or none', () =>
    sweep({
      words: ['backup', target(), '--ask', node.name, '--timeout-ms', '30000'],
      source: join(node.directory, 'snapshots'),
      result: state,
    }),
  );

  itSlow('restores a continuous backup into an existing data directory', () =>
    sweep({
      words: ['restore', ...storeOf('directory'), ...memberAt(target())],
      source: path('directory'),
      result: state,
      is_target_present: true,
    }),
  );

  itSlow('restores a continuous backup as a new directory of files', () =>
    sweep({
      words: ['restore', ...storeOf('directory'), '--directory', target()],
      source: path('directory'),
      result: files,
    }),
  );

  itSlow('restores a continuous backup as a database', () =>
    sweep({
      words: ['restore', ...storeOf('database'), '--database', target()],
      source: path('database'),
      result: files,
    }),
  );

  it('restores a one-off backup into an existing directory of files', () =>
    sweep({
      words: ['restore', one_off, '--directory', target()],
      source: one_off,
      result: files,
      is_target_present: true,
    }));

  itSlow('restores both databases of release 0.4.0 or neither', async () => {
    await unpack('journal/released/0.4.0-databases', 'databases');
    const source = await startAndBackUp(await cluster().another(), 'recover', path('databases', 'data'));
    await sweep({
      words: ['restore', source, '--database', target(), '--database', `${target()}-2`],
      source,
      result: files,
    });
  });

  itSlow('recovers into a new data directory', async () => {
    const source = path('survivor');
    expect(await run(['restore', one_off, ...memberAt(source)])).to.equal(undefined);
    await sweep({ words: ['recover', source, ...memberAt(target())], source, result: state });
  });

  it('refuses a one-off backup whose last records are zeros', async () => {
    const copy = path('zeroed');
    fs.cpSync(one_off, copy, { recursive: true });
    const segments = fs.readdirSync(join(copy, 'journal')).map((name) => join(copy, 'journal', name));
    const segment = segments.findLast((one) => fs.readFileSync(one).includes('learnt'))!;
    const bytes = fs.readFileSync(segment);
    fs.writeFileSync(segment, bytes.fill(0, bytes.lastIndexOf('learnt')));
    for (const words of [
      ['restore', copy, '--directory', path('older')],
      ['backup', '--check', copy],
    ]) {
      expect((await run(words)) ?? 'success').to.include('is incomplete');
    }
    expect(await run(['recover', copy, ...memberAt(path('older'))])).to.include('--accept-loss');
  });
});
