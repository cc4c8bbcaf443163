/**
 * Checks the nodes' logs for false alarms of audits (docs/design/audits.md). The application is deterministic and has
 * a `digest`, so every report of a difference or of damage is a violation, unless an edited row explains it.
 */
import type { TestNode } from '../../../support/cluster.js';
import type { LogLine, Program } from '../../../support/process.js';
import { must } from '../../../support/violation.js';
import type { Report } from '../report.js';

const ALARM_CODES: ReadonlySet<string> = new Set([
  'state-differs',
  'state-repaired',
  'state-adopted',
  'repair-waits',
  'app-diverged',
  'app-changed',
  'app-damaged',
]);

/** A node logs these when it finds a difference, and when a rebuild or another audit ends its doubt. */
const REPAIR_CODES: ReadonlySet<string> = new Set(['state-differs', 'state-repaired']);

interface Edit {
  readonly node: TestNode;
  /** The correct followers of an edited leader rebuild first. */
  has_led: boolean;
  readonly lines_of_others: string[];
}

export class AuditLog {
  /** The number of lines that were read, per process. */
  readonly #read = new WeakMap<Program, number>();
  /** The nodes that have saved a verified snapshot, by its entry. */
  readonly #verified = new Map<unknown, Set<TestNode>>();
  /** The edit whose repair is not confirmed yet. */
  #edit: Edit | undefined;
  readonly totals = { verified_snapshots: 0, unverified_snapshots: 0, rebuilds: 0, challenges: 0 };

  constructor(
    private readonly nodes: readonly TestNode[],
    private readonly report: Report,
  ) {}

  /** Reports each alarm since the last call as a violation. */
  read(): void {
    for (const node of this.nodes) {
      for (const program of node.incarnations) {
        const log = program.log();
        for (const line of log.slice(this.#read.get(program))) this.#onLine(node, line);
        this.#read.set(program, log.length);
      }
    }
  }

  onEdit(node: TestNode, is_leader: boolean): void {
    this.read();
    this.#edit = { node, has_led: is_leader, lines_of_others: [] };
  }

  onRepaired(): void {
    this.read();
    const { has_led, lines_of_others } = this.#edit!;
    this.#edit = undefined;
    if (!has_led) for (const line of lines_of_others) this.report.violation(line);
    else if (lines_of_others.length > 0) this.totals.challenges++;
  }

  #onAlarm(node: TestNode, line: LogLine): void {
    const text = `${node.name} has logged a false alarm: ${JSON.stringify(line)}`;
    if (this.#edit === undefined || !REPAIR_CODES.has(line.code)) this.report.violation(text);
    else if (node !== this.#edit.node) this.#edit.lines_of_others.push(text);
    else if (line.code === 'state-repaired') this.totals.rebuilds++;
  }

  #onLine(node: TestNode, line: LogLine): void {
    if (ALARM_CODES.has(line.code)) this.#onAlarm(node, line);
    if (line.code === 'leading' && node === this.#edit?.node) this.#edit.has_led = true;
    if (line.code !== 'snapshot') return;
    if (line['is_verified'] !== true) {
      this.totals.unverified_snapshots++;
      return;
    }
    this.totals.verified_snapshots++;
    const savers = this.#verified.get(line['entry']) ?? new Set();
    this.#verified.set(line['entry'], savers.add(node));
  }

  /** An audit that finds equal states logs nothing, but its drafts become verified snapshots of one entry. */
  expectComparisons(): void {
    this.read();
    const groups = [...this.#verified.values()];
    for (const node of this.nodes) {
      const has_verified = groups.some((group) => group.has(node));
      must(has_verified, `${node.name} has saved no verified snapshot`);
    }
    const compared = groups.filter(({ size }) => size >= 2).length;
    must(compared > 0, 'no audit has verified the snapshots of two nodes at the same entry');
    this.report.print(`${compared} audits have verified the snapshots of several nodes`);
  }
}
