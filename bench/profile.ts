import { readdir, readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { PROJECT } from './paths.js';
import type { Section, Table } from './report.js';

interface CallFrame {
  readonly functionName: string;
  readonly url: string;
  readonly lineNumber: number;
}

/** The fields of a .cpuprofile that are used here. */
interface CpuProfile {
  /** In microseconds of the system's monotonic clock. */
  readonly startTime: number;
  readonly nodes: readonly {
    readonly id: number;
    readonly callFrame: CallFrame;
    readonly children?: readonly number[];
  }[];
  readonly samples: readonly number[];
  readonly timeDeltas: readonly number[];
}

const HOTTEST = 30;
const US_PER_MS = 1000;

/** Idle samples are excluded. */
const IDLE = '(idle)';

/**
 * Summarizes the self time of functions in the CPU profiles in `directory`. Samples before `from_ms` are
 * excluded, because they cover startup and JIT warm-up.
 */
export async function profileSection(directory: string, from_ms = 0): Promise<Section> {
  const names = (await readdir(directory)).filter((name) => name.endsWith('.cpuprofile')).sort();
  const tables: Table[] = [];
  for (const name of names) {
    const cpu_profile = JSON.parse(await readFile(join(directory, name), 'utf8')) as CpuProfile;
    const profile = since(cpu_profile, from_ms * US_PER_MS);
    tables.push(hottest(name, profile), ...byPlace(profile));
  }
  return {
    title: 'Profiles',
    text: [
      'Self time per function for each process, then time per module and file of src, as shares of the busy time. ' +
        'Time in Node.js and libraries is attributed to the calling file. Browser developer tools can open the profiles.',
    ],
    tables,
  };
}

/** Drops the samples before `from_us`. */
function since(profile: CpuProfile, from_us: number): CpuProfile {
  const { startTime, samples, timeDeltas } = profile;
  let at_us = startTime;
  const first = timeDeltas.findIndex((delta_us) => {
    at_us += delta_us;
    return at_us >= from_us;
  });
  const start = first < 0 ? samples.length : first;
  return { ...profile, samples: samples.slice(start), timeDeltas: timeDeltas.slice(start) };
}

/** Attributes each sample to the innermost paxosd function on its stack, by module and by file. */
function byPlace({ nodes, samples, timeDeltas }: CpuProfile): Table[] {
  const parents = new Map(
    nodes.flatMap(({ id, children = [] }) => children.map((child) => [child, id] as const)),
  );
  const frames = new Map(nodes.map(({ id, callFrame }) => [id, callFrame]));
  const fileOf = (id: number): string => {
    for (let at: number | undefined = id; at !== undefined; at = parents.get(at)) {
      const file = /\/dist\/src\/(.*)\.js$/.exec(frames.get(at)?.url ?? '')?.[1];
      if (file !== undefined) return `src/${file}.ts`;
    }
    const name = frames.get(id)?.functionName ?? '';
    return name.startsWith('(') ? name : 'outside paxosd: startup, event loop, streams';
  };
  const files = new Map(nodes.map(({ id }) => [id, fileOf(id)]));
  const byFile = (id: number): string => files.get(id) ?? '?';
  const byModule = (id: number): string => /^src\/\w+/.exec(byFile(id))?.[0] ?? byFile(id);
  return [
    sharesTable('by module', byModule, samples, timeDeltas),
    sharesTable('by file', byFile, samples, timeDeltas),
  ];
}

function hottest(name: string, { nodes, samples, timeDeltas }: CpuProfile): Table {
  const frames = new Map(nodes.map((node) => [node.id, frameName(node.callFrame)]));
  return sharesTable(name, (id) => frames.get(id) ?? '?', samples, timeDeltas);
}

/** Shares of the busy time, in descending order. */
function sharesTable(
  name: string,
  keyOf: (id: number) => string,
  samples: readonly number[],
  timeDeltas: readonly number[],
): Table {
  const spent_us = new Map<string, number>();
  samples.forEach((id, i) => {
    const key = keyOf(id);
    spent_us.set(key, (spent_us.get(key) ?? 0) + (timeDeltas[i] ?? 0));
  });
  spent_us.delete(IDLE);
  const busy_us = [...spent_us.values()].reduce((sum, us) => sum + us, 0);
  const rows = [...spent_us]
    .sort(([, a], [, b]) => b - a)
    .slice(0, HOTTEST)
    .map(([key, us]) => [key, `${((100 * us) / busy_us).toFixed(1)} %`, (us / US_PER_MS).toFixed(0)]);
  return { headings: [`${name}: ${(busy_us / US_PER_MS).toFixed(0)} ms busy`, 'share', 'ms'], rows };
}

function frameName({ functionName, url, lineNumber }: CallFrame): string {
  const name = functionName === '' ? '(anonymous)' : functionName;
  if (url === '') return name;
  const path = url.startsWith('file://') ? relative(PROJECT, decodeURIComponent(new URL(url).pathname)) : url;
  return `${name} ${path}:${lineNumber + 1}`;
}
