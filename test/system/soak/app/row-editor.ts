/** Changes a row on one node behind its application's back, and checks that audits repair it. */
import { eventually, paxosd, runToEnd } from '../../../support/process.js';
import type { SeededRandom } from '../../../support/random.js';
import { must } from '../../../support/violation.js';
import type { World } from '../nemesis.js';
import type { Report } from '../report.js';
import type { AuditLog } from './audit-log.js';
import { INITIAL_ROWS, type StaticTable } from './static-table.js';

/** A wait may include the rest of a period of faults, and each difference doubles the interval between audits. */
const WAIT = { timeout_ms: 240_000, poll_ms: 500 };

export class RowEditor {
  readonly totals = { edits: 0, edits_of_leaders: 0, longest_repair_s: 0 };

  /** `tables` has the order of the nodes. */
  constructor(
    private readonly world: World,
    private readonly tables: readonly StaticTable[],
    private readonly audits: AuditLog,
    private readonly report: Report,
  ) {}

  /** Resolves when the row has its old value again, without any command. */
  async editAndAwaitRepair(random: SeededRandom): Promise<void> {
    const { world, tables, totals } = this;
    const index = random.below(tables.length);
    const node = world.nodes[index]!;
    const table = tables[index]!;
    const is_leader = (await node.status())?.role === 'leader';
    this.audits.onEdit(node, is_leader);
    table.write(INITIAL_ROWS.with(random.below(INITIAL_ROWS.length), -1));
    const began_ms = performance.now();
    const isRepaired = (): true | undefined => {
      const is_contained = tables.every((other) => other === table || other.is_unchanged);
      must(is_contained, `the changed row of ${node.name} has reached another node`);
      return table.is_unchanged || undefined;
    };
    await eventually(`the repair of the row on ${node.name}`, isRepaired, WAIT);
    const repair_s = Math.round((performance.now() - began_ms) / 1000);
    this.report.print(`  the changed row of ${node.name} was repaired after ${repair_s} s`);
    totals.edits++;
    totals.edits_of_leaders += Number(is_leader);
    totals.longest_repair_s = Math.max(totals.longest_repair_s, repair_s);
  }

  /** Waits for an audit that finds all states equal. Any later alarm is a false one. */
  async expectEqualStates(): Promise<void> {
    const { within, name } = this.world.nodes[0]!;
    const command = [...within, ...paxosd('audit', '--ask', name)];
    let output = '';
    const areEqual = async (): Promise<true | undefined> => {
      const { code, stdout, stderr } = await runToEnd(command, { timeout_ms: WAIT.timeout_ms });
      output = stdout + stderr;
      return code === 0 || undefined;
    };
    await eventually('an audit without a difference', areEqual, { ...WAIT, seen: () => output });
    const are_unchanged = this.tables.every((table) => table.is_unchanged);
    must(are_unchanged, 'the states are equal, but have a changed row');
    this.audits.onRepaired();
  }
}
