/**
 * Everything in which the replica process treats `--keep DIR` and `--keep FILE` differently. `modeOf` makes the
 * choice once for each request, so that `DirectoryService` is the same for both.
 */
import { dirname, join } from 'node:path';
import type { Log } from '../../common/logging.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { Checkout, type CheckoutOptions } from '../checkout/checkout.js';
import type { Updater } from '../checkout/scheduler.js';
import { isTree } from '../common/log-entries.js';
import { WORK } from '../common/reserved-names.js';
import { DatabaseCheckout } from '../databases/database-checkout.js';
import { DatabaseFilter } from '../databases/database-filter.js';
import { DatabaseTree } from '../databases/database-tree.js';
import type { DirectoryMarker, MarkerWriter } from '../fs/directory-marker.js';
import { IgnoreRules } from '../fs/ignore.js';
import { isWithin, shown, toBytePath } from '../fs/paths.js';
import { Tree } from '../fs/tree.js';
import { convertedDatabases } from '../legacy/entry-format.js';
import { mayReplaceStore } from '../legacy/missed-writes.js';
import { databaseCount } from '../store/database-layout.js';
import { ROOT } from '../store/inode-table.js';
import type { DatabasesSettings, DirectorySettings, WholeDirectorySettings } from './control.js';
import type { Replica } from './replica.js';

export type CheckoutParts = Omit<CheckoutOptions, 'work_path'> & { readonly marker: MarkerWriter };

export interface SessionMode {
  /** If so, a directory around them may reuse their known files, although it has no marker yet. */
  readonly has_only_databases: boolean;
  /** Whether the capture logs the owners of files. */
  readonly replicates_owners: boolean;
  /** A directory on each file system that has replicated files. */
  readonly test_paths: readonly string[];
  /** The path by which `ProgramProcesses` recognizes the program. */
  readonly program_tag: string;
  /** See `Updater.restrict`. */
  readonly file_modes: readonly number[] | undefined;

  /** Whether the store has a tree with the layout of these settings. */
  isInStore(): boolean;
  canCheckOut(): boolean;
  /** Returns why the checkout cannot provide all replicated files. */
  whyHidden(): string | undefined;
  /** Returns why a promotion must not fill the store from the local files. */
  whyNotSource(): string | undefined;
  /** Whether a promotion replaces the files that the store already has with the local ones. */
  replacesStore(tree: Tree, marker: DirectoryMarker | undefined): boolean;

  createTree(): Tree;
  /** Whether the tree of an earlier request has the files of these settings, given that its path is the same. */
  canReuse(tree: Tree): boolean;
  /** Whether a file at this byte path would be replicated. */
  isReplicated(tree: Tree, path: string): boolean;
  /** Returns undefined if this mode has no ignore patterns. */
  rulesOf(patterns: readonly string[]): IgnoreRules | undefined;
  createCheckout(parts: CheckoutParts): Updater;
  /** Prepares the tree for a capture. Returns the capture's filter, if this mode has one. */
  beginCapture(tree: Tree): DatabaseFilter | undefined;
}

export function modeOf(settings: DirectorySettings, replica: Replica, log: Log): SessionMode {
  return settings.filter === undefined
    ? directoryMode(settings, replica, log)
    : databasesMode(settings, replica);
}

function directoryMode(settings: WholeDirectorySettings, replica: Replica, log: Log): SessionMode {
  const isInStore = (): boolean =>
    replica.store.has_root && databaseCount(replica.store.ignore) === undefined;
  const rulesOf = (patterns: readonly string[]): IgnoreRules =>
    new IgnoreRules(patterns, settings.private_paths.map(toBytePath));
  return {
    has_only_databases: false,
    replicates_owners: true,
    test_paths: [settings.state_path],
    program_tag: settings.databases[0] ?? settings.configured_path,
    file_modes: undefined,
    isInStore,
    canCheckOut: isInStore,
    whyHidden: () => whyHidden(replica, settings.own_path),
    whyNotSource: () => undefined,
    replacesStore(tree, marker) {
      const is_offered = settings.has_adopt_flag === true && settings.is_own && isInStore();
      return is_offered && mayReplaceStore(tree, marker, replica, log);
    },
    createTree: () => new Tree(toBytePath(settings.path), rulesOf(replica.store.ignore)),
    canReuse: (tree) => !(tree instanceof DatabaseTree),
    isReplicated: (tree, path) =>
      isWithin(path, tree.path) && !tree.ignore.excludes(path.slice(tree.path.length + 1), () => false),
    rulesOf,
    createCheckout: (parts) =>
      new Checkout({ ...parts, work_path: toBytePath(join(settings.state_path, WORK)) }),
    beginCapture(tree) {
      tree.ignore = rulesOf(settings.ignore);
      return undefined;
    },
  };
}

/** The checkout leaves the node's data directory alone, so it cannot provide replicated files at that path. */
function whyHidden({ store: { table } }: Replica, own_path: string | undefined): string | undefined {
  if (own_path === undefined) return undefined;
  let id = ROOT;
  for (const name of toBytePath(own_path).split('/')) id = table.child(id, name) ?? 0;
  const inode = table.get(id);
  if (inode === undefined || (inode.type === 'directory' && (inode.entries?.size ?? 0) === 0)) {
    return undefined;
  }
  return `the cluster has files at ${own_path}, which is this node's --data-dir. Move the data directory elsewhere`;
}

function databasesMode(settings: DatabasesSettings, replica: Replica): SessionMode {
  const { databases, filter } = settings;
  const isInStore = (): boolean =>
    replica.store.has_root && databaseCount(replica.store.ignore) === databases.length;
  return {
    has_only_databases: true,
    replicates_owners: false,
    test_paths: databases.map((path) => dirname(path)),
    program_tag: filter.configured_paths[0] ?? settings.configured_path,
    file_modes: filter.modes,
    isInStore,
    // The databases of changesets can be checked out only in an epoch that converts them.
    canCheckOut: () =>
      isTree(replica.log_contents) ? isInStore() : convertedDatabases(replica.state) === databases.length,
    whyHidden: () => undefined,
    whyNotSource() {
      if (replica.log_contents === 'empty') return undefined;
      return 'cannot check out the databases: --keep differs from the flags of the other nodes';
    },
    replacesStore: () => false,
    createTree: () => new DatabaseTree(settings.path, databases),
    canReuse: (tree) =>
      tree instanceof DatabaseTree &&
      tree.databases.join('\0') === databases.join('\0') &&
      !tree.findReplaced(),
    isReplicated: (_, path) => databases.includes(shown(path)),
    rulesOf: () => undefined,
    createCheckout: (parts) => new DatabaseCheckout({ ...parts, tree: asDatabaseTree(parts.tree) }),
    beginCapture: (tree) => new DatabaseFilter(asDatabaseTree(tree), filter),
  };
}

function asDatabaseTree(tree: Tree): DatabaseTree {
  assertInvariant(tree instanceof DatabaseTree, 'a session has the tree of its mode');
  return tree;
}
