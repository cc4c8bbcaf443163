/** The model's application. Its state is the list of all writes. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { checksumOfBlocks } from '../../../src/common/block-checksum.js';
import { FIRST_FORMAT, type Configuration } from '../../../src/core/types/configuration.js';
import type { Decree } from '../../../src/core/types/decree.js';
import type { Entry } from '../../../src/core/types/ids.js';
import type { HashWindow } from '../../../src/core/types/log-hashes.js';
import type { Membership } from '../../../src/core/types/membership.js';
import { textOf } from '../../../src/core/types/value.js';
import type { Identity } from '../../../src/journal/identity.js';
import type { LocalSnapshot } from '../../../src/server/backup/protocol.js';
import { attachmentOf, readAttachmentSync } from '../../../src/snapshots/attachments.js';
import { appPath, entryOfName } from '../../../src/snapshots/files.js';
import { objectName, objectsDirectory } from '../../../src/snapshots/objects.js';
import { formatObjectList } from '../../support/object-list.js';
import type { Subject } from './subject.js';

/** Snapshots share this object, so retention must keep a chunk that an expired snapshot has uploaded. */
const SHARED_OBJECT = Buffer.from('unchanged');

export interface Write {
  /** Unique within a run. */
  readonly value: string;
  readonly entry: number;
  /** Whether the cluster had a key when it acknowledged the write. */
  readonly has_key: boolean;
}

/** The state with which a node would start from a data directory. */
export interface Contents {
  readonly identity: Identity;
  readonly membership: Membership;
  readonly configuration: Configuration | undefined;
  readonly has_key: boolean;
  readonly first: Entry;
  /** Indexed by entry, and empty below `first`. */
  readonly log: readonly Decree[];
  /** Those at the end of `log`. */
  readonly log_hashes: readonly HashWindow[];
  /** The contents of the attachments that `log` names. */
  readonly attachments: ReadonlyMap<string, Buffer>;
  readonly snapshots: readonly LocalSnapshot[];
  readonly writes: readonly Write[];
}

export async function readContents(subject: Subject, directory: string): Promise<Contents> {
  const source = await subject.readRecoverySource(directory);
  const { first, membership, configuration, log_hashes } = source.state.learner;
  const snapshots = source.snapshots.map((name) => ({ name, entry: entryOfName(name) }));
  const saved = first === 0 ? '[]' : readFileSync(appPath(directory, snapshots[0]!.name), 'utf8');
  const writes = JSON.parse(saved.split('\n').at(-1)!) as Write[];
  const log = new Array<Decree>(first);
  for await (const batch of source.entries(first)) log.push(...batch.map(({ decree }) => decree));
  const attachments = new Map<string, Buffer>();
  for (const { value } of log.slice(first).filter(({ id }) => id !== 0)) {
    const name = attachmentOf(value, source.identity.format ?? FIRST_FORMAT);
    const bytes = name === undefined ? Buffer.from(textOf(value)) : readAttachmentSync(directory, name);
    if (name !== undefined) attachments.set(name, bytes);
    writes.push(JSON.parse(bytes.toString()) as Write);
  }
  await source.close();
  const has_key = subject.needsKey(directory);
  return {
    identity: source.identity,
    membership,
    configuration,
    has_key,
    first,
    log,
    log_hashes,
    attachments,
    snapshots,
    writes,
  };
}

export async function saveSnapshot(
  subject: Subject,
  directory: string,
  state: {
    entry: Entry;
    configuration: Configuration;
    membership: Membership;
    log_hashes: readonly HashWindow[];
  },
  writes: readonly Write[],
): Promise<LocalSnapshot> {
  const { entry } = state;
  const randomSuffix = (): string => '00000000';
  const snapshots = await subject.Snapshots.open({
    storage: subject.disk,
    directory,
    randomSuffix,
    log: () => undefined,
  });
  await snapshots.makeDirectory();
  const { name, app_file } = snapshots.begin(entry);
  const checksum = checksumOfBlocks(SHARED_OBJECT, 0);
  const object = objectName({ id: 1, version: 1, size: SHARED_OBJECT.length, checksum });
  mkdirSync(objectsDirectory(app_file), { recursive: true });
  writeFileSync(join(objectsDirectory(app_file), object), SHARED_OBJECT);
  writeFileSync(
    app_file,
    formatObjectList([object]) + JSON.stringify(writes.filter((one) => one.entry < entry)),
  );
  await snapshots.finish({ name, entry, app_file }, { ...state, sessions: [], floor: 0, answers: [] });
  return { name, entry };
}
