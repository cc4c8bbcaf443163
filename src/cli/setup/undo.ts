/**
 * Restores the original service after its replacement on the first machine has failed or was interrupted.
 *
 * The program's files stay in place during a set-up. While the cluster has had no other member, no other copy
 * can be newer, so the service continues with them. The node's own files are moved away, and the next attempt
 * starts from the beginning.
 *
 * Invariants:
 *
 * - The service starts only after the node has stopped, and only if the node's journal then shows that the
 *   cluster has never had another member.
 * - A node whose program has accepted clients is left running. So is one that has set files aside, because
 *   the service may have written them between two attempts.
 * - A stopped service is not started on files that an earlier cluster has left, as on one of its replicas.
 * - Nothing is deleted. An interruption at any step leaves a state from which `planOf` continues.
 */
import { readRecoverySource } from '../../backup/recovery-source.js';
import { describeError } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { readIdentity } from '../../journal/identity.js';
import { setAsideDirectories } from '../../keep/checkout/displaced.js';
import { possibleStatePaths } from '../../keep/fs/state-directory.js';
import { findForeignMarker, markedPathsAround } from '../../keep/program/files/foreign-copy.js';
import { servedPath } from '../../keep/program/health/first-run.js';
import { resolveLinks } from '../../keep/sqlite/paths.js';
import { hasIdentity, runningNodes } from '../commands/join.js';
import { pathsFor } from '../derive/files.js';
import { readProperties } from '../derive/unit.js';
import { paragraph } from '../terminal/columns.js';
import type { Installation } from './installation.js';
import { readOriginalUnit, type Machine, type OriginalUnit } from './machine.js';
import { awaitService, restorationText } from './service-start.js';
import { runCommand } from './system-command.js';

const WAY_BACK = 'see "Removing paxosd by hand" in docs/reference/cluster-commands.md';

/** The state of the machine once the node has stopped. */
export interface Remains {
  readonly original: OriginalUnit;
  /** The node's records beside the program's files, and then its data directory. */
  readonly state: readonly string[];
  /** The files that this attempt has created, with the configuration first. */
  readonly files: readonly string[];
}

/** Returns the commands that restore the service to `before`, and move the node's files to `destination`. */
export function undoCommands(before: OriginalUnit, remains: Remains, destination: string): string[][] {
  const { original, state, files } = remains;
  const { id, is_local, is_retired } = original;
  // If the unit had stopped too, an interrupted attempt has retired it.
  const was_disabled = before.is_retired && before.is_running;
  const moves = (paths: readonly string[]): string[][] =>
    paths.map((path) => ['mv', '--backup=numbered', '--target-directory', destination, path]);
  return [
    ['install', '-d', '-m', '700', destination],
    ...moves(state),
    ...(is_retired && !was_disabled ? [['systemctl', is_local ? 'enable' : 'unmask', id]] : []),
    ['sync', '-f', '/etc', '/var/lib'],
    ['systemctl', 'start', id],
    ...moves(files),
    ['systemctl', 'daemon-reload'],
  ];
}

/** Returns a new name for the directory that receives the files of a node. */
export function undoDirectory(name: string): string {
  return `${pathsFor(name).data}.undone-${new Date().toISOString().replaceAll(/\W|\.\d+Z$/g, '')}`;
}

export class Undo {
  readonly #name: string;
  readonly #machine: Machine;
  readonly #original: OriginalUnit;
  /** The paths of `Remains`, whether they exist or not. */
  readonly #state: readonly string[];
  readonly #files: readonly string[];

  /** Create this before the first step, because it leaves alone what exists at that time. */
  constructor({ name, files }: Installation, machine: Machine, original: OriginalUnit) {
    const { config, key, data } = pathsFor(name);
    const { keep, data_directory } = machine;
    const records = keep === undefined ? [] : possibleStatePaths(resolveLinks(keep));
    const isNew = (path: string): boolean => !pathExists(path);
    this.#name = name;
    this.#machine = machine;
    this.#original = original;
    // Records without a data directory are those of an earlier cluster.
    this.#state = [...(data_directory === 'initialized' ? records : records.filter(isNew)), data];
    this.#files = [...new Set([config, key, ...files.map(({ path }) => path)])].filter(isNew);
  }

  /** Resolves to a description of the outcome, for the user. It never rejects. */
  async run(): Promise<string> {
    const node = `paxosd@${this.#name}`;
    const { id } = this.#original;
    try {
      const reason = (await this.#whyInUse()) ?? (await this.#stopNode(node));
      if (reason === undefined) return await this.#restore();
      const remains =
        (await readProperties(node))['UnitFileState'] === 'enabled' ? ` ${node} stays enabled.` : '';
      return paragraph(
        `${id} was not restored, because ${reason}.${remains} Fix the cause and repeat this command, or ${WAY_BACK}.`,
      );
    } catch (error) {
      return paragraph(`Cannot restore ${id}: ${describeError(error)}. Repeat this command, or ${WAY_BACK}.`);
    }
  }

  async #whyInUse(): Promise<string | undefined> {
    const { data } = pathsFor(this.#name);
    if (await this.#hasForeignFiles()) return 'its files come from an earlier cluster, and may be outdated';
    if (!hasIdentity(data)) return undefined;
    if (pathExists(servedPath(data))) return 'the program has accepted clients through the cluster';
    const set_aside = this.#state.flatMap(setAsideDirectories);
    if (set_aside.length > 0) return `its newest files may have been set aside in ${set_aside.join(', ')}`;
    const { before = [], joined } = await readIdentity(data);
    if (before.length > 0 || joined !== undefined) return 'the node has the data of an existing cluster';
    return (await runningNodes(this.#machine.peers)).length > 0 ? 'another node is running' : undefined;
  }

  /** A service that was running returns to the files that it was using, whatever their origin. */
  async #hasForeignFiles(): Promise<boolean> {
    const { data } = pathsFor(this.#name);
    const { keep } = this.#machine;
    if (keep === undefined || this.#original.is_running) return false;
    const own = hasIdentity(data) ? (await readIdentity(data)).journal : undefined;
    const paths = markedPathsAround(resolveLinks(keep));
    return findForeignMarker(paths, (journal) => journal === own) !== undefined;
  }

  /** Returns why the cluster must continue, if that shows once the node has stopped. It then runs again. */
  async #stopNode(node: string): Promise<string | undefined> {
    const { data } = pathsFor(this.#name);
    if (!hasIdentity(data)) return undefined;
    await runCommand(['systemctl', 'disable', '--now', node]);
    const reason = await this.#whyInUse()
      .then((found) => found ?? whyShared(data))
      .catch((error: unknown) => `its replacement cannot be inspected: ${describeError(error)}`);
    if (reason !== undefined) await runCommand(['systemctl', 'enable', '--now', '--no-block', node]);
    else if ((await readProperties(node))['ActiveState'] === 'failed') {
      await runCommand(['systemctl', 'reset-failed', node]);
    }
    return reason;
  }

  /** A step that fails must not keep the service down, so the others still run. */
  async #restore(): Promise<string> {
    const { id } = this.#original;
    const exists = (path: string): boolean => pathExists(path);
    const original = await readOriginalUnit(id);
    const remains = { original, state: this.#state.filter(exists), files: this.#files.filter(exists) };
    const destination = undoDirectory(this.#name);
    const errors: string[] = [];
    for (const words of undoCommands(this.#original, remains, destination)) {
      await runCommand(words).catch((error: unknown) => errors.push(describeError(error)));
    }
    if (errors.length === 0) {
      const { original_ports: ports } = this.#machine;
      const outcome = original.is_running
        ? `${id} was not stopped.`
        : restorationText(id, await awaitService(id, ports), ports);
      return paragraph(
        `${outcome} The cluster had acknowledged nothing. The files of this attempt are in ${destination}. ` +
          'Fix the cause, and repeat this command.',
      );
    }
    const list = errors.map((text) => paragraph(text, '- ')).join('');
    return `${paragraph(`${id} was not restored completely. Check "systemctl status ${id}", and ${WAY_BACK}.`)}${list}`;
  }
}

/** Reads the journal of a stopped node. Member ids are never reused, and the founder has the first. */
async function whyShared(data: string): Promise<string | undefined> {
  const source = await readRecoverySource(data, undefined, { skips_objects: true });
  await source.close();
  return source.state.learner.membership.next > 2 ? 'another machine has joined the cluster' : undefined;
}
