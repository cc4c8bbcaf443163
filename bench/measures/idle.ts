import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { unshareCommand, whyNoNamespaces } from '../../test/system/faults/support/namespaces.js';
import { sideBySide, type Checkout, type Context, type Measure } from '../context.js';
import type { IdleCosts, IdleKind, MachineCosts } from '../idle-process.js';
import { run } from '../kept/directory-cluster.js';
import { benchProgram } from '../paths.js';
import { figure, mean } from '../stats.js';

const DAY_S = 86_400;
const MONTH_S = 30 * DAY_S;
const GB = 1e9;
const MIB = 2 ** 20;

const HEADINGS = [
  'checkout',
  'role',
  '% of a core',
  'wake-ups/s',
  'MiB (PSS)',
  'traffic, GB a month',
  'written, GB a day',
  'written with an idle connection',
];

/** Measures what a machine costs while the cluster has no requests. */
function idleMeasure(name: string, kind: IdleKind, title: string): Measure {
  return {
    name,
    title,
    steps: () => 1,
    async run(context) {
      context.step(title);
      const may_mount = process.getuid?.() === 0 && existsSync('/dev/loop-control');
      if (!may_mount || whyNoNamespaces() !== undefined) {
        return {
          title,
          text: ['Skipped: this needs root, loop devices and network namespaces.'],
          tables: [],
        };
      }
      const text =
        'Three nodes with a key, each with its own link and ext4 volume; the checkouts run side by side. ' +
        `Figures are per machine, with the program or application, and extrapolated from ${context.scale.footprint.idle_ms / 1000} s. ` +
        'Traffic counts both directions, with Ethernet headers.';
      const rows = await sideBySide(context, (checkout) => rowsOf(context, kind, checkout));
      return { title, text: [text], tables: [{ name: 'costs', headings: HEADINGS, rows: rows.flat() }] };
    },
  };
}

export const IDLE_MEASURES: readonly Measure[] = [
  idleMeasure('idle', 'directory', 'An idle cluster with --keep DIR'),
  idleMeasure('idle-app', 'app', 'An idle cluster with --app'),
];

async function rowsOf(context: Context, kind: IdleKind, { name, script }: Checkout): Promise<string[][]> {
  const directory = await mkdtemp(join(context.directory, 'idle-'));
  const [unshare, ...flags] = unshareCommand();
  const words = [
    benchProgram('idle-process'),
    kind,
    script,
    directory,
    String(context.scale.footprint.idle_ms),
  ];
  const { alone, connected, new_entries } = JSON.parse(
    await run(unshare, [...flags, process.execPath, ...words]),
  ) as IdleCosts;
  await rm(directory, { recursive: true });

  const label = new_entries === 0 ? name : `${name} (not idle: the log has grown; repeat the run)`;
  const row = (role: string, start: number, end?: number): string[] => {
    const cell = (machines: readonly MachineCosts[], field: keyof MachineCosts, factor = 1): string =>
      figure(factor * mean(machines.slice(start, end), (costs) => costs[field]));
    return [
      label,
      role,
      cell(alone, 'cpu_percent'),
      cell(alone, 'wakeups_per_s'),
      cell(alone, 'pss_bytes', 1 / MIB),
      cell(alone, 'traffic_bytes_per_s', MONTH_S / GB),
      cell(alone, 'written_bytes_per_s', DAY_S / GB),
      connected === undefined ? '–' : cell(connected, 'written_bytes_per_s', DAY_S / GB),
    ];
  };
  return [row('leader', 0, 1), row('follower', 1)];
}
