/**
 * The states that a repair has replaced (docs/design/audits.md). Each is a file that the application saved, named
 * `KIND-FROM-TO.differing`: it was last found equal before entry FROM, and was saved before entry TO.
 *
 * Invariant: a state is durable under its name before `add` resolves, and only then are surplus ones removed.
 */
import { join } from 'node:path';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { removeIfExists } from '../journal/segment.js';
import type { Storage } from '../journal/storage.js';
import { copyFile, listSnapshotFiles, snapshotsPath } from './files.js';

/**
 * - `leader`: the node has served writes from this state.
 * - `follower`: it has not.
 * - `unexplained`: that of a follower, which still differed after a rebuild.
 */
export type StateKind = 'leader' | 'follower' | 'unexplained';

export interface SetAsideState {
  readonly kind: StateKind;
  readonly from: Entry;
  readonly to: Entry;
  readonly path: string;
}

/** Each file has the size of a snapshot, so only this many of the newest are retained. */
const RETAINED: Readonly<Record<StateKind, number>> = { leader: 4, follower: 1, unexplained: 1 };

const NAME = /^(leader|follower|unexplained)-(\d+)-(\d+)\.differing$/;

export class SetAsideStates {
  /** As of the last `refresh`, oldest first. */
  states: readonly SetAsideState[] = [];

  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
  ) {}

  /** Reads the directory, from which the operator deletes the files. */
  async refresh(): Promise<void> {
    const names = await listSnapshotFiles(this.storage, this.directory);
    const states = names.flatMap((name) => {
      const [, kind, from, to] = NAME.exec(name) ?? [];
      return kind === undefined
        ? []
        : this.#state(kind as StateKind, entryOf(Number(from)), entryOf(Number(to)));
    });
    this.states = states.sort((a, b) => a.to - b.to);
  }

  #state(kind: StateKind, from: Entry, to: Entry): SetAsideState {
    return { kind, from, to, path: join(snapshotsPath(this.directory), `${kind}-${from}-${to}.differing`) };
  }

  /** Moves the file at `path` here. */
  async add(path: string, { kind, from, to }: Omit<SetAsideState, 'path'>): Promise<SetAsideState> {
    const state = this.#state(kind, from, to);
    const file = await this.storage.open(path, 'write');
    await file.sync().finally(() => file.close());
    await this.storage.rename(path, state.path);
    await this.storage.syncDirectory(snapshotsPath(this.directory));
    await this.refresh();
    const others = this.states.filter((one) => one.kind === kind && one.path !== state.path);
    for (const surplus of others.toReversed().slice(RETAINED[kind] - 1)) await this.remove(surplus);
    return state;
  }

  copy({ path }: SetAsideState, to: string): Promise<void> {
    return copyFile(this.storage, path, to);
  }

  async remove({ path }: SetAsideState): Promise<void> {
    await removeIfExists(this.storage, path);
    this.states = this.states.filter((state) => state.path !== path);
  }
}
