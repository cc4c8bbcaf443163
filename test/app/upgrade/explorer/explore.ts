/** Explores every order of stops, requests, messages and faults in the cluster of `world.ts`. */
import { FINAL_SNAPSHOT_MS } from '../../../../src/app/upgrade/final-snapshot.js';
import type { UpgradeState } from '../../../../src/app/upgrade/state.js';
import { entry } from '../../../../src/core/types/ids.js';
import {
  copyOf,
  endIdleProcess,
  handle,
  hasOld,
  hasQuorum,
  initialCluster,
  isStopping,
  MAJORITY,
  runsOld,
  scanFiles,
  shutDown,
  VOTERS,
  type Cluster,
  type Setting,
} from './world.js';

/** `is_outside`: an operator, a client or a fault takes the action, so progress must not depend on it. */
type Emit = (action: string, change: (next: Cluster) => void, is_outside?: boolean) => void;

function nodeActions(cluster: Cluster, setting: Setting, self: number, emit: Emit): void {
  const machine = cluster.machines[self]!;
  if (!machine.is_up) return;
  emit(`${self} polls`, (next) => handle(next, setting, self, { type: 'poll' }));
  for (const other of VOTERS) {
    const peer = cluster.machines[other]!;
    if (other === self || (peer.is_up && !isStopping(peer)) || (machine.knows & (1 << other)) !== 0) continue;
    emit(`${self} learns that ${other} stops`, (next) => {
      const own = next.machines[self]!;
      own.knows |= 1 << other;
      if (next.leader === other && !isStopping(own)) {
        scanFiles(own, setting);
        own.scanned_for = other;
      }
      handle(next, setting, self, { type: 'poll' });
    });
  }
  if (machine.saving >= 0) emit(`${self} ends its save`, (next) => finishSave(next, setting, self));
  if (machine.fetching !== undefined) {
    emit(`${self} ends its fetch`, (next) => finishFetch(next, setting, self));
  }
  if (!isStopping(machine)) {
    const stop = { type: 'stop', limit_ms: FINAL_SNAPSHOT_MS, is_prompt: setting.is_done } as const;
    emit(`${self} is stopped`, (next) => handle(next, setting, self, stop), true);
  }
  if (setting.may_crash && !cluster.has_crashed) {
    const kill = (next: Cluster): void => {
      next.has_crashed = true;
      shutDown(next, self);
    };
    emit(`${self} is killed`, kill, true);
  }
}

function finishSave(cluster: Cluster, setting: Setting, self: number): void {
  const machine = cluster.machines[self]!;
  const { saving } = machine;
  machine.saving = -1;
  if (!machine.has_process) {
    const has_successor = cluster.leader >= 0 && runsOld(cluster.machines[cluster.leader]!);
    if (!has_successor && cluster.round === 0) cluster.violation = 'a step-down has ended a save';
    return handle(cluster, setting, self, { type: 'save-failed', reason: 'it has exited' });
  }
  machine.saved = saving;
  handle(cluster, setting, self, { type: 'saved', entry: entry(saving) });
}

function finishFetch(cluster: Cluster, setting: Setting, self: number): void {
  const machine = cluster.machines[self]!;
  const [, end] = machine.fetching!;
  machine.fetching = undefined;
  machine.saved = Math.max(...cluster.machines.map(({ is_up, saved }) => (is_up ? saved : 0)));
  handle(cluster, setting, self, { type: 'fetched', end: entry(end) });
}

function elect(cluster: Cluster, setting: Setting, leader: number): void {
  const previous = cluster.leader;
  Object.assign(cluster, { leader, round: cluster.round + 1, successor: -1, is_paused: false });
  const machine = cluster.machines[leader]!;
  scanFiles(machine, setting);
  machine.has_process = true;
  if (previous >= 0) endIdleProcess(cluster, setting, previous);
  // The followers answer the new leader's request for a scan, if it makes one.
  for (const other of cluster.machines) {
    if ((other.knows & (1 << leader)) === 0 || isStopping(other)) continue;
    scanFiles(other, setting);
    other.scanned_for = leader;
  }
}

function consensusActions(cluster: Cluster, setting: Setting, emit: Emit): void {
  const { leader, successor, machines, admitted, answered } = cluster;
  if (leader < 0) {
    if (!hasQuorum(cluster)) return;
    for (const i of VOTERS) {
      if (machines[i]!.is_up) emit(`${i} is elected`, (next) => elect(next, setting, i));
    }
    return;
  }
  if (!hasQuorum(cluster)) {
    return emit(`${leader} steps down`, (next) => {
      Object.assign(next, { leader: -1, successor: -1, is_paused: false });
      endIdleProcess(next, setting, leader);
    });
  }
  const serves = runsOld(machines[leader]!);
  if (serves && answered < admitted) emit('a request is answered', (next) => (next.answered += 1));
  if (serves && !cluster.is_paused && successor < 0 && admitted <= setting.requests) {
    emit('a request is admitted', (next) => (next.admitted += 1), true);
  }
  if (successor < 0 || (serves && answered < admitted)) return;
  if (machines[successor]!.is_up) emit(`${successor} takes over`, (next) => elect(next, setting, successor));
  else emit('the transfer fails', (next) => void Object.assign(next, { successor: -1, is_paused: false }));
}

/** Without a crash, a majority has the old version or a snapshot of the whole log. */
function whyUnsafe(cluster: Cluster, setting: Setting): string | undefined {
  const { machines, admitted, has_crashed, violation } = cluster;
  if (has_crashed) return violation === 'a step-down has ended a save' ? violation : undefined;
  if (violation !== undefined) return violation;
  if (hasQuorum(cluster) && machines.some((machine) => hasOld(machine, setting))) return undefined;
  const copies = machines.filter(({ saved }) => saved === admitted).length;
  const is_fetching = machines.some(({ fetching }) => fetching !== undefined);
  if (copies >= MAJORITY || (copies > 0 && is_fetching)) return undefined;
  return copies === 0
    ? 'the old version has ended without a final snapshot'
    : 'the final snapshot is on one disk';
}

/** Whether each stopping node exits at its time limit, whatever the others do. */
function exitsInTime(cluster: Cluster, setting: Setting): boolean {
  return VOTERS.every((self) => {
    if (!isStopping(cluster.machines[self]!)) return true;
    const next = copyOf(cluster);
    handle(next, setting, self, { type: 'poll' }, FINAL_SNAPSHOT_MS);
    return !next.machines[self]!.is_up;
  });
}

/** Most successors share the states of their nodes, so each is serialized once. */
const STATE_IDS = new WeakMap<UpgradeState, number>();
const IDS_BY_TEXT = new Map<string, number>();

function idOf(state: UpgradeState): number {
  let id = STATE_IDS.get(state);
  if (id === undefined) {
    const text = JSON.stringify(state);
    id = IDS_BY_TEXT.get(text) ?? IDS_BY_TEXT.size;
    IDS_BY_TEXT.set(text, id);
    STATE_IDS.set(state, id);
  }
  return id;
}

function keyOf({ machines, ...shared }: Cluster): string {
  const own = machines.map(({ state, ...rest }) => `${idOf(state)},${Object.values(rest).join()}`);
  return `${Object.values(shared).join()};${own.join(';')}`;
}

export interface Exploration {
  readonly states: number;
  /** The first violation, followed by the actions that lead to it. */
  readonly violation: string | undefined;
}

export function explore(setting: Setting): Exploration {
  const queue = [{ cluster: initialCluster(setting), trace: '' }];
  const seen = new Set([keyOf(queue[0]!.cluster)]);
  for (const { cluster, trace } of queue) {
    const key = keyOf(cluster);
    let has_progress = false;
    const emit: Emit = (action, change, is_outside = false) => {
      const next = copyOf(cluster);
      change(next);
      const next_key = keyOf(next);
      has_progress ||= !is_outside && next_key !== key;
      if (seen.has(next_key)) return;
      seen.add(next_key);
      queue.push({ cluster: next, trace: `${trace}; ${action}` });
    };
    for (const self of VOTERS) nodeActions(cluster, setting, self, emit);
    consensusActions(cluster, setting, emit);
    const is_stuck = !(has_progress as boolean) && !cluster.has_crashed && cluster.machines.some(isStopping);
    const violation =
      whyUnsafe(cluster, setting) ??
      (is_stuck ? 'an orderly stop needs its time limit' : undefined) ??
      (exitsInTime(cluster, setting) ? undefined : 'a stop outlasts its time limit');
    if (violation !== undefined) return { states: seen.size, violation: violation + trace };
  }
  return { states: seen.size, violation: undefined };
}

/** Every combination of the settings. */
export function allSettings(requests: number, is_done: boolean): Setting[] {
  const both = [false, true];
  return both.flatMap((is_everywhere) =>
    both.flatMap((is_replaced) =>
      both.map((lacks_member) => ({
        is_everywhere,
        is_replaced,
        lacks_member,
        may_crash: true,
        is_done,
        requests,
      })),
    ),
  );
}
