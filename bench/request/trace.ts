import { MessageType } from '../../src/core/types/message.js';
import { EventKind, type TraceEvent } from './trace-events.js';

/** The times of a request and its response, by request number. */
export interface TimedRequest {
  readonly no: number;
  readonly asked_us: number;
  readonly answered_us: number;
}

/** The trace events of a cluster's processes. */
export interface ClusterEvents {
  readonly leader: readonly TraceEvent[];
  readonly followers: readonly (readonly TraceEvent[])[];
  readonly app: readonly TraceEvent[];
}

/** The stages of a request. Follower stages refer to the follower that responds first. */
const POINTS = [
  'leader_reads',
  'leader_asks',
  'own_flush',
  'own_flushed',
  'follower_reads',
  'follower_flush',
  'follower_flushed',
  'follower_answers',
  'leader_receives',
  /** A majority has voted. */
  'decided',
  'app_asked',
  'app_reads',
  'app_answers',
  'leader_receives_app',
  'leader_answers',
  'answered',
] as const;

/**
 * The time of each stage, in microseconds after the request was sent. The flush stages of a read have zero
 * duration.
 */
export type Trace = Readonly<Record<(typeof POINTS)[number], number>>;

function traceWith(us: (point: keyof Trace) => number): Trace {
  return Object.fromEntries(POINTS.map((point) => [point, us(point)])) as Trace;
}

interface Flush {
  readonly begun: number;
  readonly over: number;
}

/** An index of one process's events. */
class Log {
  readonly #messages = new Map<string, number>();
  readonly #flushes: readonly TraceEvent[];
  readonly #probes: readonly TraceEvent[];

  constructor(notes: readonly TraceEvent[], from_us: number) {
    const recent = notes.filter(({ at_us }) => at_us >= from_us);
    for (const { what, type, key, at_us } of recent) {
      const name = `${what} ${type} ${key}`;
      if (!this.#messages.has(name)) this.#messages.set(name, at_us);
    }
    this.#flushes = recent.filter(({ what }) => what === EventKind.Flush || what === EventKind.Flushed);
    this.#probes = recent.filter(({ what, type }) => what === EventKind.Out && type === MessageType.Prepare);
  }

  /** The time of the first such message, if there was one. */
  first(what: EventKind, type: MessageType, key: number): number {
    return this.#messages.get(`${what} ${type} ${key}`) ?? Infinity;
  }

  /** The first flush that started after `us`. */
  flushAfter(us: number): Flush {
    const at = firstAfter(this.#flushes, us, EventKind.Flush);
    const begun = this.#flushes[at]?.at_us ?? Infinity;
    return {
      begun,
      over: this.#flushes[firstAfter(this.#flushes, begun, EventKind.Flushed)]?.at_us ?? Infinity,
    };
  }

  /** The entry that identifies the first leadership check after `us`. */
  probeAfter(us: number): number {
    return this.#probes[firstAfter(this.#probes, us, EventKind.Out)]?.key ?? Infinity;
  }
}

/** The index of the first such event at or after `us`. Events are sorted by time. */
function firstAfter(notes: readonly TraceEvent[], us: number, what: EventKind): number {
  let from = 0;
  for (let to = notes.length; from < to;) {
    const middle = (from + to) >>> 1;
    if ((notes[middle]?.at_us ?? 0) < us) from = middle + 1;
    else to = middle;
  }
  while (from < notes.length && notes[from]?.what !== what) from++;
  return from;
}

/** Follows each request through the processes. Incomplete traces are dropped. */
export function traces(asked: readonly TimedRequest[], notes: ClusterEvents, reads: boolean): Trace[] {
  const from_us = asked[0]?.asked_us ?? 0;
  const leader = new Log(notes.leader, from_us);
  const followers = notes.followers.map((each) => new Log(each, from_us));
  const app = new Log(notes.app, from_us);
  return asked.map((request) => traceOf(request, { leader, followers, app }, reads)).filter(isComplete);
}

/**
 * Whether all stages were found and belong to this request. A read may have used an earlier leadership check.
 */
function isComplete(trace: Trace): boolean {
  const { decided, leader_receives, leader_answers } = trace;
  const isOwn = decided >= leader_receives && leader_answers >= decided;
  return isOwn && Object.values(trace).every((us) => us >= 0 && us < Infinity);
}

interface Logs {
  readonly leader: Log;
  readonly followers: readonly Log[];
  readonly app: Log;
}

function traceOf(
  { no, asked_us, answered_us }: TimedRequest,
  { leader, followers, app }: Logs,
  reads: boolean,
): Trace {
  const leader_reads = leader.first(EventKind.In, MessageType.ClientRequest, no);
  const question = reads ? MessageType.Prepare : MessageType.AcceptRequest;
  const vote = reads ? MessageType.Promise : MessageType.Accepted;
  const key = reads ? leader.probeAfter(leader_reads) : no;
  const leader_asks = leader.first(EventKind.Out, question, key);
  const { log, answers: follower_answers } = firstToAnswer(followers, vote, key);
  const follower_reads = log.first(EventKind.In, question, key);
  const none = (us: number): Flush => ({ begun: us, over: us });
  const own = reads ? none(leader_asks) : leader.flushAfter(leader_reads);
  const theirs = reads ? none(follower_answers) : log.flushAfter(follower_reads);
  const leader_receives = leader.first(EventKind.In, vote, key);
  const app_asked = leader.first(EventKind.Out, MessageType.LogResponse, no);
  const at: Trace = {
    leader_reads,
    leader_asks,
    own_flush: own.begun,
    own_flushed: own.over,
    follower_reads,
    follower_flush: theirs.begun,
    follower_flushed: theirs.over,
    follower_answers,
    leader_receives,
    // The other follower may be faster than the leader's disk. A read is executed concurrently.
    decided: reads ? leader_receives : Math.min(app_asked, Math.max(leader_receives, own.over)),
    app_asked,
    app_reads: app.first(EventKind.In, MessageType.LogResponse, no),
    app_answers: app.first(EventKind.Out, MessageType.AppResponse, no),
    leader_receives_app: leader.first(EventKind.In, MessageType.AppResponse, no),
    leader_answers: leader.first(EventKind.Out, MessageType.ClientResponse, no),
    answered: answered_us,
  };
  return traceWith((point) => at[point] - asked_us);
}

function firstToAnswer(
  followers: readonly Log[],
  vote: MessageType,
  key: number,
): { log: Log; answers: number } {
  const all = followers.map((log) => ({ log, answers: log.first(EventKind.Out, vote, key) }));
  return all.reduce((first, next) => (next.answers < first.answers ? next : first));
}

/** The interquartile mean by latency, which excludes stalls and keeps the stages additive. */
export function typical(all: readonly Trace[]): Trace | undefined {
  const sorted = [...all].sort((a, b) => a.answered - b.answered);
  const middle = sorted.slice(Math.floor(sorted.length / 4), Math.ceil((sorted.length * 3) / 4));
  if (middle.length === 0) return undefined;
  return traceWith((point) => middle.reduce((sum, trace) => sum + trace[point], 0) / middle.length);
}
