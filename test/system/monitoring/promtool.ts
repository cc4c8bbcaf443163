import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { authorizationHeader } from '../../support/keyed.js';
import { findOnPath, PROJECT, runToEnd } from '../../support/process.js';
import { itUnless, lacks } from '../../support/skipping.js';

const PROMTOOL = findOnPath('promtool');

/** `it`, skipped without promtool. */
export function withPromtool(title: string, body: () => Promise<void>): void {
  itUnless(lacks('promtool', PROMTOOL !== undefined))(title, body);
}

export const ALERTS = resolve(PROJECT, 'docs/monitoring/alerts.yaml');

/** Exceeds the `for` duration, in minutes, of every alert except PaxosdVersionWaits. */
const SAMPLES = 20;

/** Runs promtool with `input` on standard input, and returns its output and whether it succeeded. */
export async function promtool(args: readonly string[], input = ''): Promise<{ ok: boolean; text: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'paxosd-promtool-'));
  try {
    const file = join(directory, 'input');
    await writeFile(file, input);
    const command = ['sh', '-c', 'file=$1; shift; exec promtool "$@" <"$file"', 'sh', file, ...args];
    const { code, stdout, stderr } = await runToEnd(command);
    return { ok: code === 0, text: stdout + stderr };
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Returns a node's `/metrics`, or undefined if the request fails. */
export async function scrape(node: TestNode): Promise<string | undefined> {
  try {
    const url = `http://${node.address}:${node.http_port}/metrics`;
    const response = await fetch(url, { headers: { connection: 'close', ...authorizationHeader() } });
    return response.status === 200 ? await response.text() : undefined;
  } catch {
    return undefined;
  }
}

/** The samples of all nodes, by time series. */
export type Samples = ReadonlyMap<string, number>;

export async function samplesOf(all: Pick<Cluster, 'nodes'>): Promise<Samples> {
  return new Map((await Promise.all(all.nodes.map(seriesOf))).flat());
}

/**
 * Returns the alerts that fire after `minutes`, if each series keeps growing per minute by its increase since
 * `before`.
 */
export async function firing(now: Samples, before = now, minutes = SAMPLES): Promise<string[]> {
  const input_series = [...now].map(([series, value]) => {
    const growth = value - (before.get(series) ?? value);
    return { series, values: `${value}+${Math.max(0, growth)}x${minutes}` };
  });
  return firingFor(input_series, minutes);
}

/** Returns the alerts that fire after `minutes`, given one sample per minute in promtool's notation. */
export async function firingFor(
  input_series: readonly { readonly series: string; readonly values: string }[],
  minutes = SAMPLES,
): Promise<string[]> {
  const test = {
    rule_files: [ALERTS],
    evaluation_interval: '1m',
    tests: [
      {
        interval: '1m',
        input_series,
        // Expecting no samples makes promtool list all firing alerts.
        promql_expr_test: [
          { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: `${minutes - 1}m` },
        ],
      },
    ],
  };
  const directory = await mkdtemp(join(tmpdir(), 'paxosd-alerts-'));
  try {
    const file = join(directory, 'test.yaml');
    await writeFile(file, JSON.stringify(test));
    const { ok, text } = await promtool(['test', 'rules', file]);
    const names = [...text.matchAll(/alertname=\\?"(\w+)/g)].map(([, name = '']) => name);
    if (!ok && names.length === 0) throw new Error(text);
    return [...new Set(names)].sort();
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function seriesOf(node: TestNode): Promise<[series: string, value: number][]> {
  const text = (await scrape(node)) ?? '';
  const target = `instance="${node.name}",job="paxosd"`;
  return text.split('\n').flatMap((line) => {
    const [, name = '', labels = '', value = ''] = /^(paxosd_\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
    // One slow flush on a busy machine is a problem for a minute, which `firing` would make permanent.
    if (name === '' || labels === 'code="disk-slow"') return [];
    const all = labels === '' ? target : `${labels},${target}`;
    return [[`${name}{${all}}`, Number(value)]];
  });
}
