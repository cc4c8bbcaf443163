import { crc32 } from 'node:zlib';
import type { FileInspector } from '../../../../src/app/audit/parts.js';
import { applicationMetadataPath } from '../../../../src/journal/segment.js';
import { snapshotsPath } from '../../../../src/snapshots/files.js';
import type { Node } from '../node/node.js';
import type { Machine } from '../node/process.js';
import { TokenDatabase } from '../node/token-database.js';
import { mustHold } from '../report/failure.js';
import { DIRECTORY } from '../world/disk.js';
import { isNondeterministic, rulesOf, versionIndex, type StateEdit } from '../world/plan.js';
import type { World } from '../world/world.js';

/** Ends each write response of an application whose edited row shows in its responses. Clients receive it without. */
export const WRONG_RESPONSE = ' (wrong)';

/** Each follower of a wrong leader reports before and after its rebuild, and again after a kill. */
const MAX_FINDINGS_PER_EDIT_AND_NODE = 3;

const FINGERPRINT_MS = 30;

const SERVED_READING = 'second 0';

/** The parts of a saved file that a fingerprint covers: the program's state, and the table that no response shows. */
function tablesOf(text: string): { readonly state: string; readonly hidden: string } {
  if (!text.startsWith('{')) return { state: text.trim(), hidden: '' };
  const { state, hidden = '' } = JSON.parse(text) as { state: string; hidden?: string };
  return { state, hidden };
}

function hashOf(text: string): string {
  return crc32(text).toString(16);
}

/**
 * Edits the applications' databases as the plan says, and checks the properties of docs/design/audits.md. The hidden
 * table of a correct application is empty. An edit stores its own name there, so its copies can be recognized.
 *
 * - Detection: every edit is repaired or, with nondeterminism, reported. Nothing is reported without a cause.
 * - Containment: no node loads an edit that was made elsewhere, verifies one, or serves once it has found its own.
 * - Repair: a state that has served writes is durably set aside before it is replaced, and repairs end.
 */
export class StateChecker {
  nodes: readonly Node[] = [];
  /** Whether the recovery from a crash has replaced an edited state that had served writes. */
  has_lost_served_edit = false;
  /** Whether any application has saved a state that does not follow from the log. */
  #has_cause = false;
  #findings = 0;
  /** The edits that each node's database has received. */
  readonly #edits = new Map<number, Set<string>>();
  /** The nodes that have found their state wrong and have not replaced it, with the incarnation that has. */
  readonly #condemned = new Map<number, Node['incarnation']>();
  /** The nodes that have served a write from their present edit. */
  readonly #served = new Set<number>();
  /** The edits that a leader has had, and that change every response, including those to alarms. */
  readonly #revealed = new Set<string>();
  /** The entries whose response any node has sent to a client. */
  readonly #answered = new Set<number>();
  /** Kills the edited node at some step of its repair. */
  #kill: (() => void) | undefined;
  /** The write that stores a clock reading, and when it was first executed. */
  #tick: { readonly entry: number; readonly at_ms: number } | undefined;

  constructor(private readonly world: World) {}

  start(): void {
    const { plan, schedule } = this.world;
    for (const edit of plan.audits?.edits ?? []) schedule.after(edit.at_ms, () => this.#edit(edit));
  }

  #edit({ nodes, kind, at_ms, kill_after_ms }: StateEdit): void {
    const { schedule, counters, trace, random } = this.world;
    const leader = this.nodes.find(({ state }) => state?.proposer.term !== undefined);
    const followers = this.nodes.filter((node) => node !== leader && node.incarnation !== undefined);
    const targets = nodes === 'leader' ? (leader ?? []) : followers.slice(0, nodes);
    const name = `${kind} ${at_ms}`;
    for (const node of [targets].flat()) {
      databaseOf(node)?.edit(name);
      this.#edits.set(node.index, (this.#edits.get(node.index) ?? new Set<string>()).add(name));
      if (node === leader && kind === 'revealed') this.#revealed.add(name);
      counters.add(`fault: state ${kind} on ${node === leader ? 'the leader' : 'a follower'}`);
      trace.note('edit', node.index, name);
      if (kill_after_ms === undefined) continue;
      this.#kill = () => void schedule.after(kill_after_ms, () => node.crashFor(random.chance(0.5), 300));
    }
  }

  #leads(node: number): boolean {
    return this.nodes[node]?.state?.proposer.term !== undefined;
  }

  /** Call when an application executes an entry. An edited follower may have become the leader. */
  onExecute(node: number): void {
    const edit = this.#editOf(node);
    if (edit?.startsWith('revealed') && this.#leads(node)) this.#revealed.add(edit);
  }

  /** The clock reading that a node stores as it executes a write, if any. See `AuditsPlan.tick_ms`. */
  readingAt(node: number, entry: number): string | undefined {
    const { plan, schedule } = this.world;
    const leads = this.#leads(node);
    const is_due = leads && schedule.now_ms >= (plan.audits?.tick_ms ?? Infinity);
    if (is_due) this.#tick ??= { entry, at_ms: schedule.now_ms };
    if (entry !== this.#tick?.entry) return undefined;
    return `second ${Math.floor((schedule.now_ms - this.#tick.at_ms) / 1_000) + (leads ? 0 : 1)}`;
  }

  inspectorOf(machine: Machine, after: (ms: number, done: () => void) => unknown): FileInspector {
    const read = async (path: string): Promise<ReturnType<typeof tablesOf>> => {
      const text = await machine.readFile(path);
      await new Promise<void>((resolve) => void after(this.world.random.between(1, FINGERPRINT_MS), resolve));
      return tablesOf(text);
    };
    return {
      damageOf: async (path) =>
        (await read(path)).hidden.startsWith('damaged') ? 'a zeroed page' : undefined,
      fingerprintOf: async (path) => {
        const { state, hidden } = await read(path);
        if (hidden.startsWith('damaged')) return { kind: 'damaged', reason: 'a zeroed page' };
        const parts = [
          { name: 'the schema', hash: '0' },
          { name: 'table hidden', hash: hashOf(hidden) },
          { name: 'table state', hash: hashOf(state) },
        ];
        const hash = hashOf(`${state}/${hidden}`);
        if (this.world.plan.audits?.has_unordered_files !== true) {
          return { kind: 'sqlite', hash, parts, cpu_ms: 1 };
        }
        return { kind: 'bytes', hash: `${hash}${this.world.random.below(2)}`, parts: [], cpu_ms: 1 };
      },
    };
  }

  /** Call when an application saves a state. `counts`: the other checks require it to follow from the log. */
  onSave(counts: boolean, hidden: string): void {
    this.#has_cause ||= !counts || hidden !== '';
  }

  onLog(node: number, code: string): void {
    if (code === 'state-differs' || code === 'app-diverged') {
      this.#kill?.();
      this.#kill = undefined;
    }
    if (code !== 'state-differs') return;
    const { audits, versions } = this.world.plan;
    const has_cause = this.#has_cause || versions?.tokens?.corruption !== undefined;
    mustHold(has_cause, '23 false alarm', () => `node ${node} reports a difference between correct states`);
    if (this.#editOf(node) !== undefined) this.#condemned.set(node, this.nodes[node]!.incarnation);
    const limit = MAX_FINDINGS_PER_EDIT_AND_NODE * this.nodes.length * (audits?.edits.length ?? Infinity);
    const is_bounded = isNondeterministic(this.world.plan) || ++this.#findings <= limit;
    mustHold(is_bounded, '23 repair', () => `node ${node} is repaired again and again`);
  }

  #editOf(node: number): string | undefined {
    const hidden = databaseOf(this.nodes[node])?.hidden ?? '';
    return hidden === '' || isNondeterministic(this.world.plan) ? undefined : hidden;
  }

  /** Call when a node sends a client the application's response. `written` is the entry, unless it is a read. */
  onResponse(node: number, written: number | undefined): void {
    const is_write = written !== undefined;
    // A retry must get the response that was sent before, from whichever state that came.
    const is_repeated = is_write && this.#answered.has(written);
    if (is_write) this.#answered.add(written);
    mustHold(
      is_repeated || !this.#isRepairing(node),
      '23 containment',
      () => `node ${node} serves a state that it has found wrong`,
    );
    if (is_write && this.#editOf(node) !== undefined) this.#served.add(node);
  }

  /** Call before a node's database is replaced by a snapshot with this hidden table. */
  onLoad(node: number, hidden: string): void {
    const replaced = this.#editOf(node);
    // The response to an alarm counts as served too, because it can make calls.
    const has_served = this.#served.has(node) || this.#revealed.has(replaced ?? '');
    if (has_served && replaced !== undefined) {
      const is_repairing = this.#isRepairing(node);
      if (!is_repairing) this.has_lost_served_edit = true;
      mustHold(
        !is_repairing || this.#hasSetAside(node, replaced),
        '23 repair',
        () => `node ${node} destroys the only copy of "${replaced}"`,
      );
    }
    this.#condemned.delete(node);
    this.#served.delete(node);
    if (hidden === '' || isNondeterministic(this.world.plan)) return;
    const is_own = this.#edits.get(node)?.has(hidden) === true;
    mustHold(is_own, '23 containment', () => `node ${node} loads "${hidden}" from another node`);
  }

  /** A crash before the finding is durable leads to an ordinary recovery, which may resume or replace any database. */
  #isRepairing(node: number): boolean {
    if (!this.#condemned.has(node)) return false;
    const { disk, incarnation } = this.nodes[node]!;
    const metadata = String(disk.durableFile(applicationMetadataPath(DIRECTORY))?.bytes);
    return this.#condemned.get(node) === incarnation || /"finding"|"conceded_at"/.test(metadata);
  }

  #hasSetAside(node: number, edit: string): boolean {
    const { disk } = this.nodes[node]!;
    const directory = snapshotsPath(DIRECTORY);
    return (disk.list(directory) ?? [])
      .filter((name) => name.startsWith('leader-'))
      .some((name) => disk.durableFile(`${directory}/${name}`)?.bytes.includes(edit));
  }

  /** Call when a node has stored a snapshot as verified. */
  onVerified(node: number, entry: number): void {
    const snapshots = this.nodes[node]!.disk.durableSnapshots.filter((one) => one.entry === entry);
    const isClean = ({ files }: (typeof snapshots)[number]): boolean =>
      tablesOf(String(files[0]?.bytes)).hidden === '';
    const is_exempt = this.world.plan.audits === undefined || isNondeterministic(this.world.plan);
    mustHold(
      is_exempt || snapshots.some(isClean),
      '23 containment',
      () => `node ${node} verifies an edited state`,
    );
  }

  /** What a healed cluster has yet to repair or to report; undefined if nothing. */
  lacks(nodes: readonly Node[]): string | undefined {
    const { audits } = this.world.plan;
    if (audits === undefined) return undefined;
    const statusOf = (node: Node) => node.incarnation?.versioned?.components.audits?.status;
    const active = versionIndex(this.world.checker.model.responses.version ?? 'v0');
    // A node on which the operator has restored the previous version is a standby, which no audit compares.
    const compared = nodes.filter(({ app_version }) => app_version >= active);
    const are_equal = new Set(compared.map((node) => databaseOf(node)?.hidden)).size === 1;
    const is_fixed = rulesOf(this.world.plan, active)?.is_deterministic === true;
    if (!isNondeterministic(this.world.plan) || is_fixed) {
      const wrong = nodes.find(
        (node) =>
          this.#editOf(node.index) !== undefined || (statusOf(node)?.doubt !== null && !awaitsWrite(node)),
      );
      if (wrong) return `node ${wrong.index} is not repaired: ${JSON.stringify(statusOf(wrong))}`;
      return are_equal ? undefined : 'the states of a deterministic version differ';
    }
    if (this.#tick !== undefined && nodes.some((node) => databaseOf(node)?.hidden !== SERVED_READING)) {
      return 'a node lacks the clock reading that the leader has served';
    }
    const is_reported = nodes.some(
      (node) => statusOf(node)?.doubt !== null || statusOf(node)?.set_aside.length,
    );
    return are_equal || is_reported ? undefined : 'the states differ, and no node reports it';
  }
}

/** Only an audit after a further write ends the doubt about an adopted state, and a healed cluster has no clients. */
function awaitsWrite({ incarnation }: Node): boolean {
  const audits = incarnation?.versioned?.components.audits;
  // An adopted state does not differ until it has executed an entry.
  return audits?.status.doubt?.stage === 'adopted' && audits.differs_at === undefined;
}

function databaseOf(node: Node | undefined): TokenDatabase | undefined {
  return node?.database instanceof TokenDatabase ? node.database : undefined;
}
