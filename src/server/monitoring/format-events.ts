import type { EventView } from './cluster-view.js';
import type { NodeEvent } from './node-event.js';
import type { SelfReport } from './self-report.js';
import { stepDownText } from './step-down-text.js';

/** The number of events that fits on the page. */
const MAX_EVENTS = 30;

/** A shorter gap after the previous leader's last message indicates a leadership transfer, not a failure. */
const HANDED_OVER_MS = 100;

/** Merges and formats the events of all members, newest first. */
export function formatEvents(reports: Iterable<Pick<SelfReport, 'member' | 'events'>>): EventView[] {
  const all = [...reports]
    .flatMap(({ member, events }) => events.map((event) => ({ member, event, ago_ms: event.ago_ms })))
    .sort((a, b) => a.ago_ms - b.ago_ms);
  const merged: EventView[] = [];
  let slow: Slow[] = [];
  for (const { member, event, ago_ms } of all) {
    const is_slow = event.kind === 'slow-disk';
    slow = is_slow ? [...slow, { member, event }] : [];
    const text = is_slow ? formatSlowDisks(slow) : formatEvent(member, event);
    // Consecutive slow-disk events form one line with the time of the newest.
    const last = merged.at(-1);
    if (slow.length > 1 && last !== undefined) merged[merged.length - 1] = { ...last, text };
    else merged.push({ ago_ms: Math.round(ago_ms), kind: event.kind, text });
  }
  return merged.slice(0, MAX_EVENTS);
}

interface Slow {
  readonly member: number;
  readonly event: NodeEvent & { readonly kind: 'slow-disk' };
}

function formatSlowDisks(all: readonly Slow[]): string {
  const times = all.reduce((sum, { event }) => sum + (event.times ?? 1), 0);
  const flush_ms = Math.max(...all.map(({ event }) => event.flush_ms));
  const disks = disksOf(all.map(({ member }) => member));
  return `${disks} took ${times === 1 ? '' : 'up to '}${flush_ms} ms for a write${times === 1 ? '' : `, ${times} times`}`;
}

/** Formats `the disks of nodes 1, 2 and 3`, without duplicates. */
export function disksOf(members: readonly number[]): string {
  const ids = [...new Set(members)].sort((a, b) => a - b);
  const last = ids.pop();
  return ids.length === 0 ? `the disk of node ${last}` : `the disks of nodes ${ids.join(', ')} and ${last}`;
}

function formatEvent(member: number, event: Exclude<NodeEvent, Slow['event']>): string {
  const node = `node ${member}`;
  switch (event.kind) {
    case 'started':
      return `${node} started`;
    case 'took-over':
      return formatElection(member, event);
    case 'program-runs':
      return formatProgramStart(member, event);
    case 'gave-way':
      return `${node} stepped down as leader: ${stepDownText(event.text)}`;
    case 'hindered':
      return `${node} cannot serve requests: ${event.text}`;
    case 'serves':
      return `${node} is serving requests again`;
    case 'silent':
      return `node ${event.member} became unreachable`;
    case 'heard':
      return `node ${event.member} is reachable again`;
  }
}

function formatElection(member: number, { from, after_ms }: NodeEvent & { kind: 'took-over' }): string {
  if (from === null) return `node ${member} was elected leader`;
  if (from === member) return `node ${member} was re-elected leader`;
  const time = after_ms === null || after_ms < HANDED_OVER_MS ? '' : ` after ${Math.round(after_ms)} ms`;
  return `node ${member} took over as leader from node ${from}${time}`;
}

function formatProgramStart(
  member: number,
  { from, after_ms }: NodeEvent & { kind: 'program-runs' },
): string {
  if (from === null) return `the program started on node ${member}`;
  if (from === member) return `the program restarted on node ${member}`;
  if (after_ms === null) return `the program moved from node ${from} to node ${member}`;
  return `the program failed over to node ${member}, ${after_ms} ms after node ${from} became unreachable`;
}
