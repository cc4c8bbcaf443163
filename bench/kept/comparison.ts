import type { Context } from '../context.js';
import { descendants, pss_bytes, watchActivity } from '../proc.js';
import type { Table } from '../report.js';
import { estimate, estimateText, figure, mean } from '../stats.js';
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

/** The machine's speed varies from second to second, so a round is shorter than that. */
const TURN_MS = 300;

/** Uploads leave checkpoints and snapshots that outlast a short turn. They get fewer and longer ones. */
const UPLOAD_TURNS = 8;

interface Round {
  readonly reference: Sample;
  readonly subject: Sample;
}

/** Loads two systems in turns, in random order within each round. Takes one step for each load. */
export async function compare(
  context: Context,
  reference: System,
  subject: System,
  loads: readonly HttpLoad[],
): Promise<Table> {
  const { paired_rounds, compile_ms } = context.scale;
  // The JIT compilers of six processes need several thousand requests, and compete with them for the cores.
  for (const load of loads.filter(({ path }) => path === 'write' || path === 'read')) {
    for (const system of [reference, subject]) await runWrk(system, load, compile_ms);
  }
  context.onLoad();
  const rows: string[][] = [];
  for (const load of loads) {
    context.step(`${reference.name} and ${subject.name}, ${load.clients} × ${load.name}`);
    const turns = load.path === 'upload' ? UPLOAD_TURNS : 1;
    const turnOf = (system: System): Promise<Sample> => runWrk(system, load, turns * TURN_MS);
    const rounds: Round[] = [];
    while (rounds.length < paired_rounds / turns) {
      if (Math.random() < 0.5) {
        rounds.push({ reference: await turnOf(reference), subject: await turnOf(subject) });
      } else {
        rounds.push({ subject: await turnOf(subject), reference: await turnOf(reference) });
      }
    }
    rows.push(rowOf(load, rounds));
  }
  return {
    name: 'rates',
    headings: [
      'request',
      'clients',
      `${reference.name}, /s`,
      `${subject.name}, /s`,
      `${subject.name} ÷ ${reference.name}, with its 95% interval`,
      `CPU µs per request: ${reference.name}, ${subject.name}`,
      `CPU time, ${subject.name} ÷ ${reference.name}`,
    ],
    rows,
  };
}

type Metric = (rounds: readonly Round[], side: keyof Round) => number;

const rate: Metric = (rounds, side) =>
  mean(rounds, (round) => round[side].responses) / mean(rounds, (round) => round[side].seconds);

const cost_us: Metric = (rounds, side) =>
  mean(rounds, (round) => round[side].cpu_us) / mean(rounds, (round) => round[side].responses);

function rowOf({ name, clients }: HttpLoad, rounds: readonly Round[]): string[] {
  const both = (metric: Metric): string[] =>
    [metric(rounds, 'reference'), metric(rounds, 'subject')].map(figure);
  const ratio = (metric: Metric): string =>
    estimateText(estimate(rounds, (some) => metric(some, 'subject') / metric(some, 'reference')));
  return [name, String(clients), ...both(rate), ratio(rate), both(cost_us).join(', '), ratio(cost_us)];
}

/** Memory right after the load, then CPU use once the work that the load left has ended. */
export async function resources(all: readonly System[], idle_ms: number): Promise<Table> {
  const bytes = all.map(({ pids }) => descendants(pids).reduce((sum, pid) => sum + pss_bytes(pid), 0));
  await pause(2 * idle_ms);
  const watches = all.map(({ pids }) => watchActivity(pids));
  await pause(idle_ms);
  return {
    name: 'resources',
    headings: ['system', 'MiB per machine after the load', '% of a core per machine when idle'],
    rows: all.map(({ name }, i) => [
      name,
      figure((bytes[i] ?? 0) / MIB / 3),
      figure((watches[i]?.().cpu_percent ?? 0) / 3),
    ]),
  };
}
