/** The mutants in tools/mutants/README.md, "Directory capture", as source patches. */
import type { SourcePatch } from '../../support/build-mutant.js';
import type { FileSystem } from './file-systems.js';
import { JOURNAL_MUTANTS, LOCK_BYTE_MOVED } from './journal-mutants.js';
import type { ScenarioName } from './scenarios.js';

interface CaptureMutant {
  readonly patch: readonly SourcePatch[];
  /** The scenario that fails with it; undefined if another check covers the mutant. */
  readonly scenario: ScenarioName | undefined;
  readonly file_system?: FileSystem;
}

const FIND_UNREPORTED = 'this.#findSilent(changed, others);';
const READ_WALS = 'for (const database of wals) yield* this.#readWal(';
const NO_MAPS: SourcePatch = [FIND_UNREPORTED, ''];

const SAMPLE_INDEX = 'const sample = this.#sample();';
const EARLY_SIZE: readonly SourcePatch[] = [
  [SAMPLE_INDEX, `this.early = fstatSync(fd, { bigint: true }); ${SAMPLE_INDEX}`],
  [
    'const stats = fstatSync(fd, { bigint: true });\n    const size =',
    'const stats = this.early;\n    const size =',
  ],
];
const NO_SIZE_CHECK: SourcePatch = [' || size < frameOffset(sample.frames + 1, page_size)', ''];
const NO_CHAIN: SourcePatch = [' || !chain.endsIn(sample.sums)', ''];

export const CAPTURE_MUTANTS: Readonly<Record<string, CaptureMutant>> = {
  events_only: {
    patch: [['if (is_racy || stampOf(stats) !== file.stamp) this.#markChanged(file);', ''], NO_MAPS],
    scenario: 'short_mapping',
  },
  maps_unread: { patch: [NO_MAPS], scenario: 'long_mapping' },
  maps_read_last: {
    patch: [NO_MAPS, [READ_WALS, `${FIND_UNREPORTED} ${READ_WALS}`]],
    scenario: 'mapping_ends_during_cut',
  },
  recent_ctime_trusted: {
    patch: [
      ["if (timestamps !== 'coarse') return timestamps === 'exact';", "return timestamps !== 'unreliable';"],
    ],
    scenario: 'stores_within_one_tick',
  },
  file_not_watched: {
    patch: [
      ['this.#tree.watches.add(file, fd, this.#databases.of(file) !== undefined);', ''],
      ["file.watch !== 0 && leases !== 'none'", "leases !== 'none'"],
    ],
    scenario: 'outside_link',
  },
  lease_probed_last: {
    patch: [
      [
        'const result = yield* read(opened, path);',
        'const result = yield* read(opened, path); this.#probe(file, entry, fd);',
      ],
    ],
    scenario: 'file_closed_during_cut',
  },
  stamp_taken_before_drain: {
    patch: [
      [
        'this.drain();\n    const stats = fstatSync(fd, { bigint: true });',
        'const stats = fstatSync(fd, { bigint: true }); this.drain();',
      ],
    ],
    scenario: 'mapping_during_probe',
  },
  wal_size_read_first: { patch: EARLY_SIZE, scenario: undefined },
  wal_chain_unverified: { patch: [NO_CHAIN], scenario: undefined },
  wal_size_first_and_unverified: {
    patch: [...EARLY_SIZE, NO_CHAIN, NO_SIZE_CHECK],
    scenario: 'frame_completed_during_cut',
  },
  staging_completes_cut: {
    patch: [
      ["      outcome: 'partial',\n      chunks,", "outcome: is_backlog ? 'complete' : 'partial', chunks,"],
    ],
    scenario: 'upload',
  },
  growth_taken_for_appending: {
    patch: [
      [
        'const tail = Math.min(from, ',
        'const tail = Math.min(stats.size > this.#store.contents.sizeOf(source.id) ? Infinity : from, ',
      ],
    ],
    scenario: 'overwrite_while_growing',
  },
  timestamp_test_skipped: {
    patch: [['timestamps: sees_stores ?', 'timestamps: true ?']],
    scenario: 'read_then_store',
    file_system: 'tmpfs',
  },
  lease_test_skipped: {
    patch: [["sees_mappings ? 'all' : 'descriptors'", "'all'"]],
    scenario: 'long_mapping',
    file_system: 'overlay',
  },
  read_only_mapping_unflushed: {
    patch: [['accessing(source.path, () => writeProtect(abilities, source.fd));', ';']],
    scenario: 'mprotect',
  },
};

/** The choices of `--mistake`. */
export const PATCHES: Readonly<Record<string, Pick<CaptureMutant, 'patch'>>> = {
  ...CAPTURE_MUTANTS,
  ...JOURNAL_MUTANTS,
  lock_byte_moved: { patch: [LOCK_BYTE_MOVED] },
};
