/**
 * Derives the reasons why a node cannot serve, lead or be promoted.
 *
 * Each component reports its own `Condition`, a code with a text. `conditionsOf` orders them, and assigns
 * each the activities that it blocks. For example, a follower whose application has crashed cannot lead, and
 * also reports that it is not ready, which stops a rolling restart. Every consumer takes the first condition
 * that blocks its activity, so `/readyz`, the peers and the status page cannot disagree.
 *
 * These functions are pure, and decide only on codes. Texts are for display, and may change in any release.
 */
import { isBehind, target } from '../../core/liveness/catchup.js';
import { hasReadyApp, knownLeader } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { isAppAbsent, isAppAhead, runsActiveVersion } from '../../core/state/versions.js';
import { memberAt } from '../../core/types/membership.js';
import {
  lacksApplication,
  replacementCondition,
  type AppSummary,
  type LocalApp,
} from '../../app/runtime/app-summary.js';
import {
  blocking,
  isExclusion,
  type Activity,
  type BlockingCondition,
  type Condition,
  type ConditionCode,
} from '../../cluster/conditions/condition.js';
import { CAUGHT_UP_ENTRIES, type PeerStateLookup } from '../../cluster/members/member-list.js';
import { whyNotServed, type KeptStatus } from '../../cluster/program/program-status.js';

/** The inputs of `conditionsOf` that are not part of the core's state. Absent conditions do not apply. */
export interface ConditionInputs {
  readonly app: LocalApp;
  /** Whether the application's responses have been compared with the leader's. */
  readonly is_compared: boolean;
  /** `Versions.condition`. */
  readonly version?: Condition | undefined;
  /** `Peers.condition`. */
  readonly peers?: Condition | undefined;
  /** `BackupSync.condition`. */
  readonly backup_sync?: Condition | undefined;
  /** `whyAwaitingVoter`. */
  readonly awaiting_voter?: Condition | undefined;
  /** `missingApplication`. */
  readonly missing_app?: Condition | undefined;
  /** Why the leader is not ready, by its own report; empty if it is ready. */
  readonly leader_reason?: string | undefined;
  /** Whether this node is the primary of a managed program. */
  readonly is_primary?: boolean;
  readonly is_disk_full?: boolean;
  /** `BacklogWatch.is_lagging`. */
  readonly is_app_lagging?: boolean;
  readonly is_at_connection_limit?: boolean;
}

const CONDITIONS = {
  no_leader: { code: 'no-leader', text: 'no leader is known' },
  behind: { code: 'catching-up', text: 'this node is catching up with the log' },
  replica_behind: { code: 'catching-up', text: 'its replica is catching up' },
  app_behind: { code: 'catching-up', text: 'its application is catching up' },
  demoted: { code: 'demoted', text: 'this node is demoted, and is ready when it votes again' },
  connection_limit: { code: 'connection-limit', text: 'the limit on client connections is reached' },
  witness: { code: 'witness', text: 'it is a witness' },
  receiving: { code: 'snapshot-receiving', text: 'it is receiving a snapshot' },
  disk_full: {
    code: 'disk-full',
    text: 'the data volume is full, so this node exits when its journal grows. Free space on it',
  },
  app_ahead: {
    code: 'app-diverged',
    text:
      "the application's state covers more entries than the log has, so it belongs to another log. " +
      'Move its database away, and restart it',
  },
  app_adopted: {
    code: 'app-diverged',
    text: "its application has adopted the leader's state, and needs a write and an audit to confirm it",
  },
  // As on a restored node that was started without its former flags.
  app_missing: {
    code: 'app-missing',
    text:
      'the cluster has an application, but this node runs none: ' +
      'start it with --app, or with --run, --keep and --front, like the others, or connect the external application. ' +
      'A cluster that has never had one needs --echo after a restore or an upgrade from 1.x',
  },
} as const satisfies Record<string, Condition>;

/**
 * Collects the conditions of a node, the most informative first. `/readyz`, the greeting, `may_fail`,
 * `paxosd members` and the status page are derived from this list.
 */
export function conditionsOf(state: AgentState, inputs: ConditionInputs): BlockingCondition[] {
  const conditions: BlockingCondition[] = [];
  const add: AddCondition = (condition, ...blocks) => {
    if (condition) conditions.push({ ...condition, blocks });
  };
  addClusterConditions(state, inputs, add);
  addReplacementConditions(state, inputs, add);
  const is_behind = state.catchup.installs || target(state) - state.learner.committed >= CAUGHT_UP_ENTRIES;
  add(is_behind && CONDITIONS.replica_behind, 'promote');
  add(replacementCondition(inputs.app, true), 'promote');
  // Last, so that it hides no fault of a new node from `paxosd setup`.
  add(inputs.awaiting_voter, 'serve');
  return conditions;
}

type AddCondition = (condition: Condition | false | undefined, ...blocks: Activity[]) => void;

/** Adds the reasons why a request to this node would not get a prompt response. */
function addClusterConditions(state: AgentState, inputs: ConditionInputs, add: AddCondition): void {
  const { config, learner, proposer } = state;
  const { peers } = inputs;
  const has_leader = knownLeader(state) !== undefined;
  const is_leader = proposer.term !== undefined;
  // A slow primary commits through the leader, and load balancers must keep sending it clients.
  if (peers?.code === 'too-slow' && inputs.is_primary === true) add(peers, 'lead');
  else if (isExclusion(peers)) add(peers, 'serve', 'lead', 'promote');
  else add((is_leader || !has_leader) && peers, 'serve');
  add(!has_leader && CONDITIONS.no_leader, 'serve');
  add(isBehind(state) && CONDITIONS.behind, 'serve');
  // A rolling restart must not continue with the only voter.
  add(memberAt(learner.membership, config.self)?.demoted_ms !== undefined && CONDITIONS.demoted, 'serve');
  add(inputs.is_at_connection_limit === true && CONDITIONS.connection_limit, 'serve');
  add(inputs.backup_sync, 'serve');
  if (is_leader) {
    add(inputs.version, 'serve');
    add(isAppAbsent(state) && (inputs.app.condition ?? CONDITIONS.app_missing), 'serve');
    add(isAppAhead(state) && CONDITIONS.app_ahead, 'serve');
    add(inputs.app.condition, 'serve');
  } else {
    add(has_leader && !isBehind(state) && isAppAhead(state) && CONDITIONS.app_ahead, 'serve', 'lead');
    addFollowerConditions(inputs, add);
  }
}

function addFollowerConditions(
  { version, peers, leader_reason = '' }: ConditionInputs,
  add: AddCondition,
): void {
  // The leader's greeting omits the remedies.
  add(version?.brief !== undefined && version, 'serve');
  const text = `the leader is not ready: ${leader_reason}`;
  add(leader_reason !== '' && { code: 'leader-not-ready', text }, 'serve');
  add(peers?.code === 'app-missing' && peers, 'serve');
}

/** Adds the reasons why this node could not replace the leader, or should be replaced as the leader. */
function addReplacementConditions(state: AgentState, inputs: ConditionInputs, add: AddCondition): void {
  const { app } = inputs;
  const is_leader = state.proposer.term !== undefined;
  const has_ready_app = hasReadyApp(state);
  // A follower that is not ready stops a rolling restart at the first bad node, while the others still serve.
  const serve: Activity[] = is_leader ? [] : ['serve'];
  // A leader whose application is merely busy still counts.
  const lead: Activity[] = is_leader && has_ready_app ? [] : ['lead'];
  // First, because a greeting has only one condition, and peers must not rely on this node's vote.
  add(inputs.is_disk_full === true && CONDITIONS.disk_full, ...serve, 'lead', 'stay-leader');
  add(state.config.is_witness === true && CONDITIONS.witness, 'lead');
  add(state.catchup.installs && CONDITIONS.receiving, 'lead');
  if (!runsActiveVersion(state)) {
    add(
      { code: 'app-standby', text: `version ${state.clients.answers.version ?? ''} is on standby` },
      'lead',
    );
  }
  add(inputs.version ?? replacementCondition(app, inputs.is_compared), ...serve, ...lead, 'stay-leader');
  add(inputs.missing_app, ...lead, 'stay-leader');
  // `hasReadyApp` counts entries, and a slow application may need many minutes for those that it permits.
  add(app.is_everywhere && inputs.is_app_lagging === true && CONDITIONS.app_behind, ...lead, 'stay-leader');
  // Any other doubt is in `inputs.version`.
  add(state.clients.answers.is_doubted === true && CONDITIONS.app_adopted, 'lead');
  add(!has_ready_app && { code: 'app-starting', text: `${app.consumer.subject} is not ready` }, 'lead');
}

/** Returns the reason that `/readyz` reports, which also covers the managed program; undefined if ready. */
export function whyNotReady(
  conditions: readonly BlockingCondition[],
  kept: KeptStatus | undefined,
): Condition | undefined {
  // A broken volume also stops the replica process and the program, but it is the cause.
  if (kept?.volume_problem !== undefined) return { code: 'volume-failed', text: kept.volume_problem };
  return blocking(conditions, 'serve') ?? (kept?.holds_requests ? undefined : whyNotServed(kept));
}

/** The texts of these conditions reveal nothing that an unauthenticated client could use. */
const PUBLIC_CODES: ReadonlySet<ConditionCode> = new Set([
  'no-leader',
  'catching-up',
  'demoted',
  'awaiting-voter',
  'connection-limit',
  'program-stopped',
] as const);

/** Returns the text that a node with a key shows to an unauthenticated client. */
export function publicText({ code, text }: Condition): string {
  return PUBLIC_CODES.has(code) ? text : 'the reason requires a token: "paxosd status --as FILE"';
}

/** A node without the cluster's application must not lead while a voter that has it is reachable. */
export function missingApplication(
  state: AgentState,
  app: AppSummary,
  stateOf: PeerStateLookup,
): Condition | undefined {
  if (!lacksApplication(state, app)) return undefined;
  const voters = state.learner.membership.voters.map((voter) => stateOf(voter));
  return voters.some(
    (peer) => peer.is_present && (peer.version !== undefined || peer.has_external_app === true),
  )
    ? CONDITIONS.app_missing
    : undefined;
}
