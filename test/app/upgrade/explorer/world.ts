/**
 * A cluster of three voters around the shipped `step`, small enough to explore exhaustively.
 *
 * Consensus is abstract: the log is shared, and a reachable majority chooses and elects in one action. A
 * node sees the state of the others at once, except that it takes an action to learn that one stops or is
 * down. Every save and every fetch takes an action too. Time stands still, so no time limit helps.
 */
import { closeReport, retainsProcess, step } from '../../../../src/app/upgrade/state-machine.js';
import {
  INITIAL_STATE,
  type UpgradeEffect,
  type UpgradeEvent,
  type UpgradeState,
  type View,
  type Voter,
} from '../../../../src/app/upgrade/state.js';
import { agentIndex, entry } from '../../../../src/core/types/ids.js';

export const VOTERS = [0, 1, 2] as const;
export const MAJORITY = 2;

const OLD = 'old';

export interface Setting {
  /** Whether followers run the application too. */
  readonly is_everywhere: boolean;
  /** Whether the new files are installed on every machine before the first stop. */
  readonly is_replaced: boolean;
  /** Whether one member is down from the start. */
  readonly lacks_member: boolean;
  /** Whether nodes are stopped with Done instead of a signal. */
  readonly is_done: boolean;
  /** Whether one node may be killed. */
  readonly may_crash: boolean;
  /** The number of requests that the leader may admit, after the first, which it has answered. */
  readonly requests: number;
}

export interface Machine {
  is_up: boolean;
  state: UpgradeState;
  /** The version that it reports. An idle node reports that of its last scan. */
  version: string;
  has_process: boolean;
  /** The leader after whose request it last scanned its files; -1 if there was none. */
  scanned_for: number;
  /** The nodes that it knows to be stopping or down, as bits. */
  knows: number;
  saved: number;
  /** The entry of the snapshot that it is saving; -1 if it is not. */
  saving: number;
  /** The source and the log length of its running fetch. */
  fetching: readonly [from: number, end: number] | undefined;
}

export interface Cluster {
  machines: Machine[];
  /** -1 if there is no leader. */
  leader: number;
  round: number;
  is_paused: boolean;
  /** The successor of a running leadership transfer; -1 if there is none. */
  successor: number;
  /** The number of entries that were admitted, and that are chosen and answered. */
  admitted: number;
  answered: number;
  has_crashed: boolean;
  /** Set by an effect that breaks a rule. */
  violation: string | undefined;
}

export function initialCluster({ is_everywhere, lacks_member }: Setting): Cluster {
  const machines = VOTERS.map((i): Machine => ({
    is_up: !(lacks_member && i === 2),
    state: INITIAL_STATE,
    version: OLD,
    has_process: is_everywhere || i === 0,
    scanned_for: -1,
    knows: lacks_member ? 1 << 2 : 0,
    saved: 0,
    saving: -1,
    fetching: undefined,
  }));
  const log = { admitted: 1, answered: 1, is_paused: false };
  return { machines, leader: 0, round: 0, successor: -1, has_crashed: false, violation: undefined, ...log };
}

export function copyOf(cluster: Cluster): Cluster {
  return { ...cluster, machines: cluster.machines.map((machine) => ({ ...machine })) };
}

export const isStopping = ({ state }: Machine): boolean => state.stop !== undefined;

export const runsOld = ({ is_up, version, has_process }: Machine): boolean =>
  is_up && has_process && version === OLD;

export const hasQuorum = ({ machines }: Cluster): boolean =>
  machines.filter(({ is_up }) => is_up).length >= MAJORITY;

/** Whether a node could execute requests with the old version, now or after its election. */
export function hasOld(machine: Machine, setting: Setting): boolean {
  return runsOld(machine) || (machine.is_up && !setting.is_replaced);
}

function voterOf(cluster: Cluster, setting: Setting, self: number, index: number): Voter {
  const machine = cluster.machines[index]!;
  const is_stopping =
    index === self ? isStopping(machine) : (cluster.machines[self]!.knows & (1 << index)) !== 0;
  // A reply to this node's announcement includes the sender's own.
  const is_informed =
    index === self || ((machine.knows & (1 << self)) !== 0 && is_stopping === isStopping(machine));
  const is_checked = setting.is_everywhere || machine.scanned_for === self;
  return {
    index: agentIndex(index),
    is_here: machine.is_up || !is_stopping,
    is_stopping,
    is_informed,
    is_ineligible: is_stopping,
    version: machine.version,
    standby: undefined,
    is_eligible: index !== self && !is_stopping && machine.version === OLD,
    files: is_checked ? 'checked' : 'unchecked',
    has_process: machine.has_process,
    saved: entry(machine.saved),
    close: closeReport(machine.state),
  };
}

export function viewOf(cluster: Cluster, setting: Setting, self: number, now_ms = 0): View {
  const { leader, round, is_paused, successor, admitted, answered } = cluster;
  const machine = cluster.machines[self]!;
  const leads = leader === self;
  const ability = runsOld(machine) ? (machine.saving < 0 ? 'can-save' : 'busy') : 'unable';
  return {
    now_ms,
    self: agentIndex(self),
    needed_voters: MAJORITY,
    leader_timeout_ms: 400,
    request_timeout_ms: 5_000,
    voters: VOTERS.map((index) => voterOf(cluster, setting, self, index)),
    leader: leader < 0 ? undefined : agentIndex(leader),
    round: leads ? round : undefined,
    knows_version: true,
    is_pausing: false,
    chunk_ms: -Infinity,
    is_transferring: leads && successor >= 0,
    is_quiesced: leads && is_paused && admitted === answered,
    committed: entry(answered),
    active: { version: OLD, at: entry(0) },
    unsupported: undefined,
    inherited: 0,
    can_name: true,
    has_versions: true,
    closes: true,
    is_everywhere: setting.is_everywhere,
    app: {
      version: machine.version,
      is_confirmed: true,
      ability,
      saves: true,
      applied: undefined,
      // A follower's own snapshot would hide a missing copy.
      saved: entry(machine.saved),
      is_small: false,
      may_activate: false,
      crash: undefined,
      obstacle: undefined,
      is_stopped: false,
      is_replaced: false,
    },
  };
}

/** Passes an event to a node, and steps until its state is stable, as `UpgradeRunner` does. */
export function handle(
  cluster: Cluster,
  setting: Setting,
  self: number,
  first: UpgradeEvent,
  now_ms = 0,
): void {
  const machine = cluster.machines[self]!;
  const events = [first];
  for (let event = events.shift(); event !== undefined && machine.is_up; event = events.shift()) {
    const { state, effects } = step(machine.state, event, viewOf(cluster, setting, self, now_ms));
    if (state !== machine.state) events.push({ type: 'poll' });
    machine.state = state;
    for (const effect of effects) events.push(...execute(cluster, setting, self, effect));
    if (cluster.leader !== self) endIdleProcess(cluster, setting, self);
  }
}

/** Returns the events that follow at once. */
function execute(cluster: Cluster, setting: Setting, self: number, effect: UpgradeEffect): UpgradeEvent[] {
  const machine = cluster.machines[self]!;
  const leads = cluster.leader === self;
  if (effect.type === 'drain-calls') return [{ type: 'calls-drained' }];
  if (effect.type === 'pause' && leads) cluster.is_paused = true;
  if (effect.type === 'resume' && leads) cluster.is_paused = false;
  if (effect.type === 'save' || effect.type === 'save-final') {
    machine.saving = cluster.answered;
    if (leads && hasStayingSuccessor(cluster, setting)) {
      cluster.violation = 'clients wait for a snapshot although a successor stays';
    }
  }
  if (effect.type === 'fetch') machine.fetching = [effect.from, effect.end];
  if (effect.type === 'transfer') cluster.successor = effect.to;
  if (effect.type === 'exit') shutDown(cluster, self);
  return [];
}

function hasStayingSuccessor({ machines }: Cluster, setting: Setting): boolean {
  const staying = machines.filter((machine) => machine.is_up && !isStopping(machine));
  return staying.length >= MAJORITY && staying.some((machine) => hasOld(machine, setting));
}

export function shutDown(cluster: Cluster, self: number): void {
  const machine = cluster.machines[self]!;
  // Its last greeting remains, and so does its disk.
  const { is_closing, closed } = closeReport(machine.state);
  const copy = is_closing || closed === undefined ? undefined : { end: closed, is_over: true };
  Object.assign(machine, { is_up: false, has_process: false, saving: -1, fetching: undefined });
  Object.assign(machine, { state: { ...INITIAL_STATE, copy }, knows: 0, scanned_for: -1 });
  if (cluster.leader === self) Object.assign(cluster, { leader: -1, successor: -1, is_paused: false });
}

/** With leader-only placement, a follower's process of the active version ends. */
export function endIdleProcess(cluster: Cluster, setting: Setting, self: number): void {
  const machine = cluster.machines[self]!;
  if (setting.is_everywhere || !machine.has_process) return;
  if (retainsProcess(machine.state, viewOf(cluster, setting, self))) return;
  machine.has_process = false;
}

export function scanFiles(machine: Machine, { is_replaced }: Setting): void {
  if (!machine.has_process && is_replaced) machine.version = 'new';
}
