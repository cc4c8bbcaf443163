/**
 * Records the effects of the operator that must last or must not last, and checks them together with the acknowledged
 * writes. It uses only the program's responses, the nodes' status and the files, and no code of the checkout.
 */
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { hasCode } from '../../../src/common/errors.js';
import { poll } from '../../support/process.js';
import { requireProgress, Violation } from '../../support/violation.js';
import { OWNED_PATHS, type Deployment } from './deployment.js';
import { DATABASES, type Database, type OperatorMachine } from './machine.js';

/** A file that the operator has added or overwritten. Its contents are unique. */
export interface AddedFile {
  readonly machine: OperatorMachine;
  /** Relative to the replicated directory. */
  readonly path: string;
  readonly contents: string;
  readonly is_overwrite: boolean;
  readonly added_ms: number;
  /** Whether it was replicated, so that every later primary must have it at `path`. */
  is_replicated: boolean;
}

/** The output of `program.py audit`. */
interface Audit {
  readonly directory: string;
  readonly databases: Record<Database, { integrity: string; writes: string[]; manual_writes: string[] }>;
  readonly uploads: readonly string[];
}

/**
 * For this long around a crash, a node cannot distinguish the overwrite of a replicated file from a write of the
 * program, and may discard it.
 */
const CRASH_WINDOW_MS = 8_000;

/** A search can miss a file that a node is moving, so it is repeated for this long. */
const SEARCH_TIMEOUT_MS = 10_000;

export class Oracle {
  /** The rows that the operator has committed on a replica or a stopped node. */
  readonly replica_writes = new Set<string>();
  /** The `UID:GID` of the paths whose owner the operator has changed on the primary. */
  readonly owners = new Map<string, string>();
  files: AddedFile[] = [];
  readonly #deployment: Deployment;
  readonly #is_release: boolean;
  /** The time of the crash of each machine that has not been started since. */
  readonly #crashed_ms = new Map<OperatorMachine, number>();

  /** `is_release`: the nodes run 0.6.0, which replicates no owners, and names `discarded` only in its manual. */
  constructor(deployment: Deployment, is_release: boolean) {
    this.#deployment = deployment;
    this.#is_release = is_release;
  }

  noteCrash(machine: OperatorMachine): void {
    this.#crashed_ms.set(machine, Date.now());
    this.files = this.files.filter((file) => !this.#mayBeDiscarded(file));
  }

  noteStart(machine: OperatorMachine): void {
    this.#crashed_ms.delete(machine);
  }

  noteFile(file: AddedFile): void {
    if (!this.#mayBeDiscarded(file)) this.files.push(file);
  }

  #mayBeDiscarded({ machine, is_overwrite, is_replicated, added_ms }: AddedFile): boolean {
    const crashed_ms = this.#crashed_ms.get(machine) ?? Infinity;
    return is_overwrite && !is_replicated && Math.abs(added_ms - crashed_ms) < CRASH_WINDOW_MS;
  }

  /** All nodes must be running. */
  async check(): Promise<void> {
    const deployment = this.#deployment;
    const acknowledged = new Map(deployment.acknowledged);
    const audit = await deployment.requireResponse('the audit', () => deployment.request('GET', '/audit'));
    this.checkAudit(audit, acknowledged);
    await this.#checkPrimaryDirectory();
    await this.#checkAddedFiles();
  }

  /** `acknowledged` has the writes that preceded the audit. */
  checkAudit(output: string, acknowledged: ReadonlyMap<string, Database>): void {
    const { directory, databases, uploads } = JSON.parse(output) as Audit;
    for (const name of DATABASES) {
      const { integrity, writes, manual_writes } = databases[name];
      const place = `${name}.db in ${directory}`;
      if (integrity !== 'ok') throw new Violation('corrupt-database', `${place}: ${integrity}`);
      const present = new Set(writes);
      const expected = [...acknowledged.keys()].filter((id) => acknowledged.get(id) === name);
      const lost = expected.filter((id) => !present.has(id));
      if (lost.length > 0) {
        throw new Violation(
          'lost-write',
          `${place} lacks ${lost.length} of ${expected.length} rows, such as ${lost[0]}`,
        );
      }
      const retained = manual_writes.find((id) => this.replica_writes.has(id));
      if (retained !== undefined) throw new Violation('replica-write', `${place} has the row ${retained}`);
    }
    const intact = new Set(uploads);
    const damaged = [...acknowledged.keys()].find((id) => !intact.has(id));
    if (damaged !== undefined) {
      throw new Violation('lost-write', `${directory}/uploads/${damaged} is missing or changed`);
    }
  }

  async #checkPrimaryDirectory(): Promise<void> {
    const { path: top } = await this.#deployment.findPrimary();
    for (const { path, contents, is_replicated } of this.files) {
      if (is_replicated && unlessMoved(() => readFileSync(join(top, path), 'utf8')) !== contents) {
        throw new Violation('withdrawn-file', `${join(top, path)} is missing or changed`);
      }
    }
    if (this.#is_release) return;
    for (const path of [...OWNED_PATHS, 'db', 'uploads', ...DATABASES.map((name) => `db/${name}.db`)]) {
      const { uid, gid } = lstatSync(join(top, path));
      const expected = this.owners.get(path) ?? `${process.getuid?.()}:${process.getgid?.()}`;
      if (`${uid}:${gid}` !== expected) {
        throw new Violation(
          'wrong-owner',
          `${join(top, path)} belongs to ${uid}:${gid} instead of ${expected}`,
        );
      }
    }
  }

  async #checkAddedFiles(): Promise<void> {
    const { machines } = this.#deployment;
    let missing = this.files.filter(({ is_replicated }) => !is_replicated);
    await poll(async () => {
      for (const machine of machines) {
        if (missing.length === 0) break;
        for (const place of await this.#placesOf(machine)) missing = absentFrom(place, missing);
      }
      return missing.length === 0;
    }, SEARCH_TIMEOUT_MS);
    const [file] = missing;
    if (file === undefined) return;
    const subject = `${file.path}, which was added on ${file.machine.name},`;
    const exists = machines.some(({ directory }) => absentFrom(directory, [file]).length === 0);
    if (exists) throw new Violation('unlisted-file', `${subject} is in no place that the status names`);
    throw new Violation('destroyed-file', `${subject} is on no machine`);
  }

  /** The directories that a node's status names, and the one to which the operator has moved some of them. */
  async #placesOf(machine: OperatorMachine): Promise<string[]> {
    const report: { path: string; set_aside: readonly string[]; discarded?: readonly string[] | undefined } =
      await requireProgress(
        'unavailable',
        async () => (await machine.node.status())?.kept?.directory,
        () => `the status of ${machine.name} has no directory`,
      );
    const discarded = this.#is_release ? [`${machine.path}.paxosd/discarded`] : (report.discarded ?? []);
    return [...report.set_aside, ...discarded, machine.archive, report.path];
  }
}

/** Returns those of `files` that have no copy below `directory`. */
function absentFrom(directory: string, files: readonly AddedFile[]): AddedFile[] {
  let absent = [...files];
  for (const entry of unlessMoved(() => readdirSync(directory, { withFileTypes: true })) ?? []) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) {
      absent = absentFrom(path, absent);
    } else if (absent.some((file) => basename(file.path) === entry.name)) {
      const contents = unlessMoved(() => readFileSync(path, 'utf8'));
      absent = absent.filter((file) => file.contents !== contents);
    }
  }
  return absent;
}

function unlessMoved<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined;
    throw error;
  }
}
