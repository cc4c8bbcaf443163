/** The operator's file commands. One may fail on a replica, because the node moves its files away meanwhile. */
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isOnPath } from '../../support/process.js';
import type { SeededRandom } from '../../support/random.js';
import { OWNED_PATHS, SCRATCH_DIRECTORIES, SETTINGS_FILES } from './deployment.js';
import { DATABASES, type OperatorMachine } from './machine.js';
import type { Action, Operator } from './operator.js';
import type { AddedFile } from './oracle.js';

type Command = readonly string[];

const DAY_S = 86_400;

/** `cp` takes the place of a missing `rsync`, so that a seed has the same steps on every machine. */
const SYNCHRONIZE = isOnPath('rsync') ? ['rsync', '--archive'] : ['cp', '--archive', '--remove-destination'];

/** Each returns the commands that transfer the entry `name` from the directory `from` to the directory `to`. */
const TRANSFERS: readonly ((from: string, name: string, to: string) => Command[])[] = [
  (from, name, to) => [['mv', join(from, name), to]],
  (from, name, to) => [['mv', join(from, name), to]],
  (from, name, to) => [['cp', '--recursive', join(from, name), to]],
  (from, name, to) => [[...SYNCHRONIZE, join(from, name), to]],
  (from, name, to) => [
    ['tar', '--create', '--file', `${from}.tar`, '--directory', from, name],
    ['tar', '--extract', '--file', `${from}.tar`, '--directory', to],
  ],
];

export const addFiles: Action = {
  name: 'add-files',
  weight: 4,
  async run(operator, machine, random) {
    const parent = random.pick(['.', '.', 'settings', 'db', 'inbox', ...SCRATCH_DIRECTORIES]);
    const is_scratch = SCRATCH_DIRECTORIES.some((name) => name === parent);
    await addAndConfirm(operator, machine, !is_scratch, () => addFilesTo(operator, machine, parent, random));
  },
};

export const overwriteFile: Action = {
  name: 'overwrite-file',
  weight: 2,
  async run(operator, machine, random) {
    if (operator.overwrites === SETTINGS_FILES) return;
    const name = `${operator.overwrites++}.conf`;
    const transfer = { parent: 'settings', name, paths: [name], is_overwrite: true };
    await addAndConfirm(operator, machine, true, () => transferFiles(operator, machine, transfer, random));
  },
};

/** Copies the primary's live files over those of another machine, in an attempt to help it catch up. */
export const copyFromPrimary: Action = {
  name: 'copy-from-primary',
  needs_replica: true,
  async run(operator, machine, random) {
    const { primary } = operator.deployment;
    if (primary === machine) return;
    const database = random.pick(DATABASES);
    const command = random.pick([['cp'], SYNCHRONIZE]);
    await operator.onReplica(machine, () =>
      operator.execute([...command, primary.database(database), machine.database(database)]),
    );
  },
};

export const deleteFiles: Action = {
  name: 'delete-files',
  needs_replica: true,
  async run(operator, machine, random) {
    const database = machine.database(random.pick(DATABASES));
    const journals = ['-wal', '-shm', '-journal'].map((suffix) => database + suffix);
    const paths = random.pick([
      journals,
      [database],
      [database, ...journals],
      [join(machine.path, 'uploads')],
    ]);
    await operator.onReplica(machine, () => operator.execute(['rm', '--recursive', '--force', ...paths]));
  },
};

/** A file backup reads every file, on any machine. */
export const archiveDirectory: Action = {
  name: 'archive-directory',
  run(operator, machine) {
    const archive = join(machine.directory, 'backup.tar');
    operator.inBackground(
      operator.execute(['tar', '--create', '--sparse', '--file', archive, '-C', machine.path, '.']),
    );
    return Promise.resolve();
  },
};

/** The change must last if it is made on the primary, and be undone otherwise. */
export const changeOwner: Action = {
  name: 'change-owner',
  weight: 2,
  async run(operator, machine, random) {
    const { deployment, oracle } = operator;
    if (process.getuid?.() !== 0) return;
    const owner = `${random.pick([0, 1001, 1002])}:${random.pick([0, 2001, 2002])}`;
    if (operator.isReplica(machine)) {
      const path = join(machine.path, random.pick(['shared', 'db', 'uploads']));
      await operator.onReplica(machine, () => operator.execute(['chown', '--recursive', owner, path]));
    } else if (operator.is_serving) {
      const path = random.pick(OWNED_PATHS);
      const { number } = deployment.epoch;
      await operator.execute(['chown', owner, join(machine.path, path)]);
      await deployment.findPrimary();
      if (deployment.epoch.number !== number) {
        throw new Error('inconclusive: an unplanned failover during chown');
      }
      oracle.owners.set(path, owner);
    }
  },
};

/** Adds a file, or a directory of files, below `parent`. */
export function addFilesTo(
  operator: Operator,
  machine: OperatorMachine,
  parent: string,
  random: SeededRandom,
): Promise<AddedFile[]> {
  const name = operator.uniqueName('import');
  const paths = random.chance(0.4) ? [name] : [`${name}/${name}-first`, `${name}/nested/${name}-second`];
  return transferFiles(operator, machine, { parent, name, paths, is_overwrite: false }, random);
}

/** A file on the serving primary is replicated before the next response, like one that the program has written. */
async function addAndConfirm(
  operator: Operator,
  machine: OperatorMachine,
  is_replicated_path: boolean,
  add: () => Promise<AddedFile[]>,
): Promise<void> {
  const { deployment } = operator;
  const { number, primary } = deployment.epoch;
  const files = await add();
  if (!is_replicated_path || !operator.is_serving || machine !== primary) return;
  await deployment.findPrimary();
  for (const file of files) file.is_replicated = deployment.epoch.number === number;
}

interface Transfer {
  readonly parent: string;
  /** The entry that appears in `parent`, and the files that it consists of. */
  readonly name: string;
  readonly paths: readonly string[];
  readonly is_overwrite: boolean;
}

/** Returns the files if the commands succeed. Otherwise the operator has seen an error, and still has the source. */
async function transferFiles(
  operator: Operator,
  machine: OperatorMachine,
  { parent, name, paths, is_overwrite }: Transfer,
  random: SeededRandom,
): Promise<AddedFile[]> {
  const source = mkdtempSync(join(machine.directory, 'source-'));
  const target = join(machine.path, parent);
  const files = paths.map((path) => {
    const contents = `${operator.uniqueName('contents')}\n`;
    const modified_s = Date.now() / 1_000 - DAY_S;
    mkdirSync(dirname(join(source, path)), { recursive: true });
    writeFileSync(join(source, path), contents);
    utimesSync(join(source, path), modified_s, modified_s);
    return { machine, path: join(parent, path), contents, is_overwrite, is_replicated: false };
  });
  const commands = [['mkdir', '--parents', target], ...random.pick(TRANSFERS)(source, name, `${target}/`)];
  let is_transferred = true;
  for (const command of commands) is_transferred &&= await operator.execute(command);
  // The operator retains no copy.
  rmSync(source, { recursive: true });
  const added = is_transferred ? files.map((file) => ({ ...file, added_ms: Date.now() })) : [];
  for (const file of added) operator.oracle.noteFile(file);
  return added;
}
