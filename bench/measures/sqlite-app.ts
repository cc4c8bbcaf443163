/** Compares the published ways in which an application stores its state in SQLite. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { substitute } from '../../test/support/patterns.js';
import { PYTHON_BANK } from '../../test/system/procedures/databases/adapter-banks.js';
import { tokenProgram, firstEntryProgram } from '../../test/system/procedures/databases/applications.js';
import type { LoadResult } from '../../tools/load/plan.js';
import { closedLoop, errorSummary, measureLoad, type Context, type Measure } from '../context.js';
import { PROJECT } from '../paths.js';
import { over, shuffled } from '../stats.js';

const NODES = 3;

const LOADS = [
  { clients: 1, in_flight: 1 },
  { clients: 10, in_flight: 10 },
];

/** The load generator's values are not deposits. */
const ANY_VALUE = ['name, _, amount = value.partition(" ")', 'name, amount = "ann", "1"'] as const;

const WITHOUT_FLUSHES = 'db.executescript("pragma journal_mode = wal; pragma synchronous = normal")';

/** The programs by title. All make the same deposits. */
const RECIPES: Readonly<Record<string, () => string>> = {
  '`first`, a commit per write': firstEntryProgram,
  '`first`, with a WAL and without flushes': () =>
    substitute(firstEntryProgram(), ['isolation_level=None)', `isolation_level=None)\n${WITHOUT_FLUSHES}`]),
  tokens: () => substitute(tokenProgram(), [/ +request\.later\(.*\n/, ''], ['later=expire, ', '']),
  'tokens, and an alarm per write': tokenProgram,
  adapter: () => substitute(PYTHON_BANK, [/ +request\.later\(.*\n/, ''], [', later=expire', '']),
  'adapter, and an alarm per write': () => PYTHON_BANK,
};

export const sqliteApp: Measure = {
  name: 'sqlite-app',
  title: 'An application with its own SQLite database',
  steps: ({ rounds }) => rounds * Object.keys(RECIPES).length,
  async run(context) {
    const subjects = Object.entries(RECIPES).map(([title, program]) => ({
      title,
      program: substitute(program(), ANY_VALUE),
      rounds: [] as LoadResult[][],
    }));
    for (let round = 1; round <= context.scale.rounds; round++) {
      for (const { title, program, rounds } of shuffled(subjects)) {
        context.step(`${title}, round ${round}`);
        rounds.push(await measure(context, program));
      }
    }
    const table = {
      name: 'writes',
      headings: [
        'recipe',
        ...LOADS.map((load) => `writes/s, ${load.clients * load.in_flight} in flight`),
        'errors',
      ],
      rows: subjects.map(({ title, rounds }) => [
        title,
        ...LOADS.map((_, i) => over(rounds, (results) => results[i]?.per_second ?? 0)),
        errorSummary(rounds.flat()),
      ]),
    };
    return {
      title: this.title,
      text: ['The bank of the manual, in Python, on each of three nodes.'],
      tables: [table],
    };
  },
};

/** Returns the result of each load on a new cluster. */
async function measure(context: Context, program: string): Promise<LoadResult[]> {
  const runs = (node: number, directory: string): string[] => {
    const own = join(directory, `bank-${node}`);
    mkdirSync(own);
    writeFileSync(join(own, 'bank.py'), program);
    return ['--app', `env -C '${own}' python3 -B bank.py`, '--app-on', 'all', '--app-version', '1'];
  };
  const cluster = await context.freshCluster(NODES, {
    runs,
    env: { PYTHONPATH: join(PROJECT, 'clients/python') },
  });
  try {
    const results: LoadResult[] = [];
    for (const load of LOADS) {
      results.push((await measureLoad(context, cluster, closedLoop(context, cluster, load))).result);
    }
    return results;
  } finally {
    await cluster.remove();
  }
}
