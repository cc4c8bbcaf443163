import { entry as entryOf } from '../../../src/core/types/ids.js';
import { changeVersion } from './change-version.js';
import { isPoison } from './checkers/program.js';
import { mustHold } from './report/failure.js';
import type { Node } from './node/node.js';
import { FIXED, isNondeterministic, rulesOf, versionIndex } from './world/plan.js';
import { Random } from './world/random.js';
import type { World } from './world/world.js';

/** Time that the nodes get to recover without intervention. */
const TIMEOUT_MS = 20_000;

const DOWN_MS = 100;

/** Mean interval between checks for a poison request. */
const POLL_INTERVAL_MS = 1_000;

/** A fault this long before the last response may still have prevented an orderly stop. */
const AFTEREFFECT_MS = 2_000;

/**
 * A node that has crashed learns which entries it cannot have responded to from a read index. It requests one
 * after the leader's greeting, which may follow that leader's first response by a poll interval of 100 ms.
 */
const READ_INDEX_MS = 200;

/** An outage that needs more remedies in a row was given advice that does not work. */
const MAX_REMEDIES = 2;

/**
 * A simulated operator. It acts only in the waits that the fault model exempts, and only as the node's
 * message advises. Any other outage fails the run.
 *
 * - If a request crashes the application, it skips the entry, or else deploys a fixed version.
 * - If no node has the active version after a fault, or the application cannot save, it applies one of the
 *   printed remedies.
 */
export class Operator {
  /** Time of its last intervention. */
  acted_ms = -Infinity;
  /** Time of the last response to a write. */
  #served_ms = -Infinity;
  /** The remedies since then. */
  #remedies = 0;
  /** Time of the first response to a write after a node has recovered from a crash. */
  #resumed_ms = -Infinity;
  /** A separate random stream, so that it does not affect the others. */
  readonly #random: Random;

  constructor(private readonly world: World) {
    this.#random = new Random(world.plan.seed, 'operator');
    world.checker.onAcknowledged = () => {
      if (world.recovered_ms > this.#served_ms) this.#resumed_ms = world.schedule.now_ms;
      this.#served_ms = world.schedule.now_ms;
      this.#remedies = 0;
      world.crashed_at = undefined;
    };
  }

  /** Periodically accepts versions that respond differently, and skips entries that crash the application. */
  start(nodes: readonly Node[]): void {
    const { plan, schedule } = this.world;
    if (plan.versions === undefined) return;
    schedule.after(this.#random.interval(POLL_INTERVAL_MS), () => {
      this.#acceptDifferences(nodes);
      this.#skipPoisonEntry(nodes);
      this.start(nodes);
    });
  }

  #skipPoisonEntry(nodes: readonly Node[]): void {
    const { world } = this;
    const leader = leaderOf(nodes.filter(({ incarnation }) => incarnation?.paused === false));
    const { versioned } = leader?.incarnation ?? {};
    const advised = versioned?.failing_entry;
    if (leader === undefined || versioned === undefined || advised === undefined || !advisesFix(leader)) {
      return;
    }
    world.stir();
    void versioned.components.skips.skip(advised).then((outcome) =>
      world.enter(() => {
        world.trace.note('skip', leader.index, advised, JSON.stringify(outcome));
        if (typeof outcome === 'object' && 'entry' in outcome) this.acted_ms = world.schedule.now_ms;
        // After healing, a member that is down never returns.
        const is_lost = nodes.some(({ retired, refused }) => retired || refused);
        if (typeof outcome !== 'string' || !world.calm) return;
        if (is_lost || outcome.includes('--accept-loss')) this.#deployFix(nodes, this.#active);
      }),
    );
  }

  /** The other remedy that the message names for a request that crashes the application. */
  #deployFix(nodes: readonly Node[], version: number): void {
    const { counters, schedule } = this.world;
    if (schedule.now_ms - this.acted_ms < TIMEOUT_MS) return;
    this.acted_ms = schedule.now_ms;
    counters.add('operator deployed a fixed version');
    for (const node of nodes) changeVersion(node, FIXED + (version % FIXED), 'stop', DOWN_MS);
  }

  /** Once the leader's application crashes, the periodic check skips the entry. */
  #returnToActive(nodes: readonly Node[]): void {
    this.acted_ms = this.world.schedule.now_ms;
    this.world.counters.add('operator returned to the active version for a skip');
    for (const node of nodes) changeVersion(node, this.#active, 'stop', DOWN_MS);
  }

  get #active(): number {
    return versionIndex(this.world.checker.model.responses.version ?? 'v0');
  }

  /** The leader's outstanding work on versions; undefined if there is none. */
  lacks(nodes: readonly Node[]): string | undefined {
    const leader = leaderOf(nodes);
    const { versions } = leader?.incarnation?.versioned ?? {};
    if (versions === undefined) return undefined;
    const stopping = nodes.find(({ incarnation }) => incarnation?.is_leaving === true);
    if (stopping !== undefined) return `node ${stopping.index} is stopping`;
    const unnamed = whyUnnamed(leader);
    if (unnamed !== undefined) return versions.condition?.text ?? unnamed;
    const { kind = 'wait' } = versions.step ?? {};
    if (kind !== 'wait') return versions.condition?.text ?? `a version step is pending: ${kind}`;
    return versions.condition?.text ?? this.#awaited(nodes) ?? this.#omittedCall();
  }

  /** A version that can load the previous state must become active once a majority runs it. */
  #awaited(nodes: readonly Node[]): string | undefined {
    const { plan, checker } = this.world;
    const { version } = checker.model.responses;
    const { length } = leaderOf(nodes)?.state?.learner.membership.voters ?? [];
    const running = votersAmong(nodes).map(({ incarnation }) => incarnation?.versioned?.version);
    const next = running.find((one) => 2 * running.filter((other) => other === one).length > length);
    const is_due = plan.snapshots !== undefined && version !== undefined && next !== undefined;
    return is_due && next !== version ? `version ${next} has not replaced ${version} yet` : undefined;
  }

  /** A version without calls leaves the pending ones to a later version. */
  #omittedCall(): string | undefined {
    const { plan, checker } = this.world;
    const entry = rulesOf(plan, this.#active)?.makes_calls === true ? checker.calls.omitted : undefined;
    return entry === undefined ? undefined : `the call of entry ${entry} has no outcome`;
  }

  /** Called when the cluster has not been live for `lacking_ms`. */
  poll(nodes: readonly Node[], lacking_ms: number): void {
    const { schedule, trace } = this.world;
    const leader = leaderOf(nodes);
    const reason = leader?.incarnation?.versioned?.versions.condition?.text;
    this.#acceptDifferences(nodes);
    if (lacking_ms >= TIMEOUT_MS && leader !== undefined) this.#acceptLostState(leader);
    if (lacking_ms < TIMEOUT_MS || leader === undefined || reason === undefined) return;
    if (/crashes repeatedly .* Fix it$/.test(reason)) return this.#deployFix(nodes, leader.app_version);
    if (reason.includes('but cannot lead yet') && nodes.some(advisesReturn)) {
      return this.#returnToActive(nodes);
    }
    // The old version was restored on one node, where it has saved the state before a poison request.
    if (reason.includes('but cannot lead yet') && nodes.some(advisesFix)) {
      return this.#deployFix(nodes, leader.app_version);
    }
    if (!reason.includes('no reachable voter runs the active version')) return;
    trace.note('operator', leader.index, reason);
    this.#checkDivergence(leader, reason);
    mustHold(this.#isExempt(nodes, reason), 'outage', () => `after orderly stops, ${reason}`);
    this.#remedies++;
    mustHold(this.#remedies <= MAX_REMEDIES, 'advice', () => `the remedies do not help: ${reason}`);
    this.acted_ms = schedule.now_ms;
    const remedies = this.#remediesIn(reason, leader, votersAmong(nodes));
    mustHold(remedies.length > 0, 'advice', () => `there is no remedy: ${reason}`);
    this.#random.pick(remedies)();
  }

  /** No other node returns after the healing, so only the last remedy of this message remains. */
  #acceptLostState({ incarnation }: Node): void {
    const { plan, schedule, counters, states } = this.world;
    const { components, versions } = incarnation?.versioned ?? {};
    const command =
      components?.audits?.condition?.suggestion?.command ??
      /has diverged too.* paxosd (rewrite \d+)/.exec(versions?.condition?.text ?? '')?.[1];
    if (components === undefined || command === undefined) return;
    const is_exempt = plan.audits === undefined || isNondeterministic(plan) || states.has_lost_served_edit;
    mustHold(is_exempt, '23 repair', () => `an edit needs the operator: ${command}`);
    this.acted_ms = schedule.now_ms;
    counters.add('operator accepted a lost state');
    void components.rewrite(entryOf(Number(command.split(' ')[1])));
  }

  /** All differences between the versions of a plan are intended. */
  #acceptDifferences(nodes: readonly Node[]): void {
    const leader = leaderOf(nodes.filter(({ incarnation }) => incarnation?.paused === false));
    for (const { incarnation } of nodes) {
      const { version, versions } = incarnation?.versioned ?? {};
      if (version === undefined || versions?.differences.awaitsAcceptance(version) !== true) continue;
      this.world.counters.add('operator accepted a version');
      leader?.incarnation?.versioned?.versions.accept(version);
    }
  }

  /** Whether the fault model allows paxosd to wait for the operator. */
  #isExempt(nodes: readonly Node[], reason: string): boolean {
    const { plan, disturbed_ms, recovered_ms, crashed_at } = this.world;
    if (plan.snapshots === undefined || disturbed_ms > this.#served_ms - AFTEREFFECT_MS) return true;
    // The application's own crash has ended the last process before it could save its state.
    const isSaved = ({ disk }: Node): boolean =>
      disk.durableSnapshots.some(({ entry }) => entry === crashed_at);
    if (crashed_at !== undefined && !nodes.some(isSaved)) return true;
    // No process has a response to a poison request, and a lost or crashed member cannot deny having sent one.
    const may_lack_index =
      recovered_ms > this.#served_ms || this.#served_ms < this.#resumed_ms + READ_INDEX_MS;
    return this.#isPoisoned(reason) && (may_lack_index || nodes.some(({ retired }) => retired));
  }

  /** Whether the active version crashes at the entry that the message names. */
  #isPoisoned(reason: string): boolean {
    const { plan, checker } = this.world;
    const { executed, value = '' } = checker.model.outcome(Number(/entry (\d+)/.exec(reason)?.[1])) ?? {};
    return executed === true && this.#active < FIXED && isPoison(value, plan.versions?.deadly_one_of);
  }

  /** Returns the printed remedies whose stated conditions hold. */
  #remediesIn(reason: string, leader: Node, voters: readonly Node[]): (() => void)[] {
    const { counters } = this.world;
    const remedies: (() => void)[] = [];
    const old = /one (?:member|node) with version (v\d+)/.exec(reason)?.[1];
    if (old !== undefined && this.#isPoisoned(reason)) {
      mustHold(reason.includes('unless it crashed'), 'advice', () => `that version crashes: ${reason}`);
    } else if (old !== undefined) {
      remedies.push(() => {
        counters.add('operator restored the previous version');
        changeVersion(voters.find((node) => node !== leader) ?? leader, versionIndex(old), 'stop', DOWN_MS);
      });
    }
    const name = /--app-version (v\d+)/.exec(reason)?.[1];
    if (name !== undefined && voters.every((node) => this.#behavesAsActive(node))) {
      remedies.push(() => {
        counters.add('operator declared the version equal');
        for (const node of voters) {
          changeVersion(node, node.app_version, 'stop', DOWN_MS);
          node.given_version = versionIndex(name);
        }
      });
    }
    const entry = /paxosd rewrite (\d+)/.exec(reason)?.[1];
    if (entry !== undefined) {
      remedies.push(() => {
        counters.add('operator voided responses');
        void leader.incarnation?.versioned?.versions.rewrite(entryOf(Number(entry)));
      });
    }
    return remedies;
  }

  #behavesAsActive({ app_version }: Node): boolean {
    const [own, active] = [app_version, this.#active].map((one) =>
      JSON.stringify(rulesOf(this.world.plan, one)),
    );
    return own === active;
  }

  /** A leader whose version has the same rules as the active one must not report a divergence. */
  #checkDivergence(leader: Node, reason: string): void {
    const is_installed = versionIndex(leader.incarnation?.versioned?.version ?? '') === leader.app_version;
    mustHold(
      !is_installed || !this.#behavesAsActive(leader) || !reason.includes('diverges at entry'),
      'liveness',
      () => `node ${leader.index} reports a false divergence: ${reason}`,
    );
  }
}

/** An empty log needs no version. */
function whyUnnamed(leader: Node | undefined): string | undefined {
  const { active_version, committed } = leader?.state?.learner ?? {};
  if (active_version === undefined) return committed === 0 ? undefined : 'the log names no version';
  return active_version.is_provisional === true ? 'the name of the version is provisional' : undefined;
}

function advisesFix({ incarnation }: Node): boolean {
  return incarnation?.versioned?.condition_inputs.app.condition?.text.includes('roll it back') === true;
}

function advisesReturn({ incarnation }: Node): boolean {
  return incarnation?.versioned?.unsaved_warning?.includes('return them to this one') === true;
}

function leaderOf(nodes: readonly Node[]): Node | undefined {
  return nodes.find(({ state }) => state?.proposer.term !== undefined);
}

/** The running voters, according to the leader. */
function votersAmong(nodes: readonly Node[]): Node[] {
  const voters = leaderOf(nodes)?.state?.learner.membership.voters ?? [];
  return nodes.filter(({ incarnation, self }) => incarnation !== undefined && voters.includes(self));
}
