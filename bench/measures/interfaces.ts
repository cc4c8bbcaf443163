/** Times each interface that users call, with small and large values, against a reference from the same run. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Measure } from '../context.js';
import { compare, HEADINGS } from '../interfaces/comparison.js';
import { GROUPS } from '../interfaces/groups.js';
import { Stage } from '../interfaces/stage.js';
import type { Table } from '../report.js';

/** The machine's speed varies from second to second, so a turn is shorter than that. */
const TURN_MS = 300;

/** There are many rows, so each gets a share of the rounds and of the warm-up. */
const DIVISOR = 8;

export const interfaces: Measure = {
  name: 'interfaces',
  title: 'Interfaces',
  steps: (scale) => scale.interfaces.length,
  async run(context) {
    const { scale, step } = context;
    const rounds = Math.ceil(scale.paired_rounds / DIVISOR);
    const timing = { rounds, turn_ms: TURN_MS, warm_up_ms: scale.compile_ms / DIVISOR };
    await using stage = await Stage.start(context, await mkdtemp(join(context.directory, 'interfaces-')));
    await stage.warmUp(scale.compile_ms);
    context.onLoad();
    const tables: Table[] = [];
    for (const name of scale.interfaces) {
      step(name);
      const rows: string[][] = [];
      for await (const comparison of GROUPS[name](stage)) rows.push(await compare(comparison, timing));
      tables.push({ name, headings: HEADINGS, rows, is_text: true });
    }
    const method =
      `${rounds} rounds with turns of ${TURN_MS} ms. A load is clients × requests in flight. ` +
      `Above 1, paxosd is faster. The load generator uses ${stage.generator.versions}.`;
    return { title: this.title, text: [method], tables };
  },
};
