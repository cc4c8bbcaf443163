import { entry as entryOf } from '../../../src/core/types/ids.js';
import { changeVersion } from './change-version.js';
import { mustHold } from './report/failure.js';
import type { Node } from './node/node.js';
import { versionName } from './world/plan.js';
import { Random } from './world/random.js';
import type { World } from './world/world.js';

/** Time that the nodes get to recover without intervention. */
const TIMEOUT_MS = 20_000;

const DOWN_MS = 100;

/** Mean interval between checks for a poison request. */
const POLL_INTERVAL_MS = 1_000;

/**
 * A simulated operator. It intervenes when all nodes run an application version that diverges from the
 * responses that clients received. The nodes report this, and continue once one of them runs the previous
 * version or the operator voids those responses.
 */
export class Operator {
  /** Time of its last intervention. */
  acted_ms = -Infinity;
  /** A separate random stream, so that it does not affect the others. */
  readonly #random: Random;

  constructor(private readonly world: World) {
    this.#random = new Random(world.plan.seed, 'operator');
  }

  /** Periodically skips entries that crash the application. */
  start(nodes: readonly Node[]): void {
    const { plan, schedule } = this.world;
    if (plan.versions?.deadly_one_of === undefined) return;
    schedule.after(this.#random.interval(POLL_INTERVAL_MS), () => {
      this.#skipPoisonEntry(nodes);
      this.start(nodes);
    });
  }

  #skipPoisonEntry(nodes: readonly Node[]): void {
    const { world } = this;
    const leader = nodes.find(
      ({ incarnation }) => incarnation?.paused === false && incarnation.state.proposer.term !== undefined,
    );
    const entry = leader?.incarnation?.versioned?.failing_entry;
    if (leader?.incarnation?.versioned === undefined || entry === undefined) return;
    const { versioned, members } = leader.incarnation;
    world.stir();
    void versioned.skips.skip(entry).then((outcome) =>
      world.enter(() => {
        world.trace.note('skip', leader.index, entry, JSON.stringify(outcome));
        if (typeof outcome === 'object' && 'entry' in outcome) this.acted_ms = world.schedule.now_ms;
        // After healing, a member that is down never returns.
        const refusal = typeof outcome === 'string' ? outcome : '';
        const [, unreachable] = /^member (\d+) may have executed entry /.exec(refusal) ?? [];
        if (world.calm && unreachable !== undefined) members?.remove(Number(unreachable));
      }),
    );
  }

  /** The leader's outstanding work on versions; undefined if there is none. */
  lacks(nodes: readonly Node[]): string | undefined {
    const leader = nodes.find(({ incarnation }) => incarnation?.state.proposer.term !== undefined);
    const { versions } = leader?.incarnation?.versioned ?? {};
    const { kind = 'wait' } = versions?.step ?? {};
    // An empty log stays empty until the first request.
    const is_over = kind === 'wait' || leader?.incarnation?.state.learner.committed === 0;
    if (versions === undefined) return undefined;
    return (
      versions.condition?.text ?? (is_over ? this.#awaited(nodes) : `a version step is pending: ${kind}`)
    );
  }

  /** A version that can load the previous state must become active once a majority runs it. */
  #awaited(nodes: readonly Node[]): string | undefined {
    const { plan, checker } = this.world;
    const { version } = checker.model.responses;
    const voters = nodes[0]?.incarnation?.state.learner.membership.voters ?? [];
    const here = nodes.filter(({ incarnation, self }) => incarnation !== undefined && voters.includes(self));
    const next = plan.versions?.rules.findIndex(
      (_rules, i) =>
        2 * here.filter(({ incarnation }) => incarnation?.versioned?.version === i).length > voters.length,
    );
    const is_due = plan.snapshots !== undefined && next !== undefined && next >= 0;
    if (!is_due || version === undefined || versionName(next) === version) return undefined;
    return `version ${versionName(next)} has not replaced ${version} yet`;
  }

  /** Called when the cluster has not been live for `lacking_ms`. */
  poll(nodes: readonly Node[], lacking_ms: number): void {
    const { checker, counters, schedule, trace, plan } = this.world;
    const { version } = checker.model.responses;
    const leader = nodes.find(({ incarnation }) => incarnation?.state.proposer.term !== undefined);
    const reason = leader?.incarnation?.versioned?.versions.condition?.text;
    if (lacking_ms < TIMEOUT_MS || leader === undefined || reason === undefined) return;
    const { voters } = leader.incarnation?.state.learner.membership ?? {};
    const here = nodes.filter(
      ({ incarnation, self }) => incarnation !== undefined && voters?.includes(self) === true,
    );
    if (
      here.some(
        ({ incarnation }) => incarnation?.versioned && versionName(incarnation.versioned.version) === version,
      )
    ) {
      return;
    }
    const old = plan.versions?.rules.findIndex((_rules, i) => versionName(i) === version) ?? 0;
    this.#checkDivergence(leader, old, reason);
    trace.note('operator', leader.index, reason);
    this.acted_ms = schedule.now_ms;
    const [, wrong] = /paxosd rewrite (\d+)\)?$/.exec(reason) ?? [];
    // In half of the cases the old version is no longer available.
    if (wrong !== undefined && Number(wrong) % 2 === 0) {
      counters.add('operator voided responses');
      void leader.incarnation?.versioned?.versions.rewrite(entryOf(Number(wrong)));
      return;
    }
    counters.add('operator restored the previous version');
    changeVersion(here.find((node) => node !== leader) ?? leader, old, 'stop', DOWN_MS);
  }

  /** A leader whose version has the same rules as version `old` must not report a divergence. */
  #checkDivergence(leader: Node, old: number, reason: string): void {
    const { plan } = this.world;
    const [own, active] = [leader.incarnation?.versioned?.version ?? 0, old].map((each) =>
      JSON.stringify(plan.versions?.rules[each]),
    );
    mustHold(
      own !== active || !reason.includes('diverges at entry'),
      'liveness',
      () => `node ${leader.index} reports a false divergence: ${reason}`,
    );
  }
}
