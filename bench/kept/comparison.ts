import type { Context } from '../context.js';
import { descendants, pss_bytes, treeCpu_us } from '../proc.js';
import type { Table } from '../report.js';
import { figure, median, over } from '../stats.js';
import { pause } from '../wait.js';
import type { KeptCluster } from './cluster.js';
import { ProgramClient } from './program-client.js';
import { runWrk, type HttpLoad, type Sample, type System } from './wrk.js';

const MIB = 2 ** 20;

/** A cluster whose clients use the primary's proxy. */
export async function systemOf(name: string, cluster: KeptCluster): Promise<System> {
  const { primary, others } = await cluster.placement();
  (await ProgramClient.open(primary.front)).close();
  return { name, port: primary.front, pids: [primary, ...others].map(({ node }) => node.pid) };
}

/** Loads two systems in turns, because the machine's speed varies. Takes one step for each load in each round. */
export async function compare(
  context: Context,
  reference: System,
  subject: System,
  loads: readonly HttpLoad[],
): Promise<Table> {
  const { rounds, compile_ms, measure_ms } = context.scale;
  // The JIT compilers of six processes need several thousand requests, and compete with them for the cores.
  for (const load of loads.filter(({ path }) => path === 'write' || path === 'read')) {
    for (const system of [reference, subject]) await runWrk(system, load, compile_ms);
  }
  context.onLoad();
  const rows = loads.map((load) => ({ load, pairs: [] as { reference: Sample; subject: Sample }[] }));
  // Uploads come last, because they leave checkpoints and snapshots that would slow down the next turn.
  const uploads = rows.filter(({ load }) => load.path === 'upload');
  for (const group of [rows.filter((row) => !uploads.includes(row)), uploads]) {
    for (let round = 1; round <= rounds; round++) {
      for (const { load, pairs } of group) {
        context.step(`${reference.name} and ${subject.name}, ${load.clients} × ${load.name}, round ${round}`);
        pairs.push({
          reference: await runWrk(reference, load, measure_ms / 2),
          subject: await runWrk(subject, load, measure_ms / 2),
        });
      }
    }
  }
  return {
    headings: [
      'request',
      'clients',
      `${reference.name}, /s`,
      `${subject.name}, /s`,
      `${subject.name} ÷ ${reference.name}`,
      `CPU µs per request: ${reference.name}, ${subject.name}`,
    ],
    rows: rows.map(({ load, pairs }) => [
      load.name,
      String(load.clients),
      figure(median(pairs, (pair) => pair.reference.per_s)),
      figure(median(pairs, (pair) => pair.subject.per_s)),
      over(pairs, (pair) => pair.subject.per_s / pair.reference.per_s),
      [median(pairs, (pair) => pair.reference.cpu_us), median(pairs, (pair) => pair.subject.cpu_us)]
        .map(figure)
        .join(', '),
    ]),
  };
}

/** Memory right after the load, then CPU use once the work that the load left has ended. */
export async function resources(all: readonly System[], idle_ms: number): Promise<Table> {
  const bytes = all.map(({ pids }) => descendants(pids).reduce((sum, pid) => sum + pss_bytes(pid), 0));
  await pause(2 * idle_ms);
  const before_us = all.map(({ pids }) => treeCpu_us(pids));
  await pause(idle_ms);
  return {
    headings: ['system', 'MiB per machine after the load', '% of a core per machine when idle'],
    rows: all.map(({ name, pids }, i) => [
      name,
      figure((bytes[i] ?? 0) / MIB / 3),
      figure((treeCpu_us(pids) - (before_us[i] ?? 0)) / (10 * idle_ms) / 3),
    ]),
  };
}
