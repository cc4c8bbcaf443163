/** Waits until a new node is a usable member, and otherwise names the obstacle. */
import { setTimeout as pause } from 'node:timers/promises';
import { readAddress } from '../../core/types/address.js';
import type { Address } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import type { MemberView } from '../../server/monitoring/cluster-view.js';
import type { Problem } from '../../server/monitoring/problem.js';
import { fetchStatus, fetchView } from '../commands/http-status.js';
import { runningNodes } from '../commands/join.js';
import { outputOf, readProperties, type Properties } from '../derive/unit.js';
import { paragraph } from '../terminal/columns.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import type { ShownView } from '../terminal/status-details.js';

const POLL_MS = 1_000;
const REQUEST_TIMEOUT_MS = 5_000;

/** The node reports a faulty link only after 5.5 s, so it must stay usable for longer. */
const CONFIRMATION_MS = 7_000;

/** Every start passes through states that would be obstacles if they lasted. */
const REPORT_AFTER_MS = 5_000;

/** The wait ends after this time without an increase of `PROGRESS_BYTES` in the node's data. */
const PATIENCE_MS = 60_000;
const PROGRESS_BYTES = 1024 * 1024;

const LOG_LINES = 10;

/** Problems that make a member unreliable, although it may be ready at the moment. */
const NETWORK_PROBLEMS: ReadonlySet<string | undefined> = new Set(['link-broken', 'wrong-source-address']);

interface Observation {
  /** Undefined while the node does not respond. */
  readonly view: ShownView | undefined;
  /** Why the node is not a usable member; undefined if it is. */
  readonly obstacle: string | undefined;
  /** The size of the node's log and snapshots, which grows during the first copy. */
  readonly bytes: number;
}

export interface WaitOptions {
  /** The node's status address. */
  readonly http: Address;
  readonly credentials: Credentials;
  /** The node's own limit for a start of the program. */
  readonly start_timeout_ms: number;
  readonly interruption: AbortSignal;
}

/** Resolves to the view of the usable member. */
export async function awaitMember(unit: string, options: WaitOptions): Promise<ShownView> {
  const { http, credentials, start_timeout_ms, interruption } = options;
  const first_restarts = Number((await readProperties(unit))['NRestarts']);
  let progress = { bytes: 0, at_ms: performance.now() };
  let state = { obstacle: '' as string | undefined, since_ms: performance.now() };
  let reported: string | undefined;
  for (;;) {
    interruption.throwIfAborted();
    const failure = whyNotRunning(await readProperties(unit), first_restarts);
    if (failure !== undefined) throw await withLog(unit, failure);
    const { view, obstacle, bytes } = await observe(http, credentials);
    const now_ms = performance.now();
    if (obstacle !== state.obstacle) state = { obstacle, since_ms: now_ms };
    if (bytes >= progress.bytes + PROGRESS_BYTES) progress = { bytes, at_ms: now_ms };
    const lasted_ms = now_ms - state.since_ms;
    if (obstacle === undefined) {
      if (view !== undefined && lasted_ms >= CONFIRMATION_MS) return view;
    } else if (now_ms - progress.at_ms >= patience_ms(view, start_timeout_ms)) {
      throw await withLog(unit, obstacle);
    } else if (lasted_ms >= REPORT_AFTER_MS && obstacle !== reported) {
      print(paragraph(obstacle, 'Waiting: '));
      reported = obstacle;
    }
    await pause(POLL_MS);
  }
}

/** A first start that is merely slow must not count as a failure, or the set-up could never succeed. */
export function patience_ms(view: ShownView | undefined, start_timeout_ms: number): number {
  const { health, starts = 0 } = view?.kept ?? {};
  const is_first_start = starts <= 1 && (health === 'pre-start' || health === 'starting');
  return is_first_start ? Math.max(PATIENCE_MS, start_timeout_ms) : PATIENCE_MS;
}

/** `first_restarts` is the unit's `NRestarts` at the beginning of the wait. */
export function whyNotRunning(unit: Properties, first_restarts: number): string | undefined {
  const { ActiveState, Job = '', NRestarts, ExecMainStatus } = unit;
  if (Number(NRestarts) > first_restarts) return 'The node exits, and systemd keeps restarting it.';
  if (Job !== '') return undefined;
  if (ActiveState === 'failed') return `The node has failed with the status ${ExecMainStatus}.`;
  if (ActiveState !== 'inactive') return undefined;
  return 'systemd has stopped the node, or has not started it because of a condition or a dependency.';
}

async function observe(http: Address, credentials: Credentials): Promise<Observation> {
  const [view, own] = await Promise.all([
    fetchView(http, REQUEST_TIMEOUT_MS, credentials),
    fetchStatus(http, REQUEST_TIMEOUT_MS, credentials),
  ]);
  if (!view.ok || !own.ok) {
    return {
      view: undefined,
      obstacle: 'The node has not joined the cluster and opened its ports.',
      bytes: 0,
    };
  }
  const unheard = view.status.members.filter(
    ({ presence }) => presence === 'silent' || presence === 'unheard',
  );
  const answering = await Promise.all(unheard.map(respondsOverTcp));
  const { journal, snapshots } = own.status;
  return {
    view: view.status,
    obstacle: obstacleIn(
      view.status,
      unheard.filter((_, i) => answering[i]),
    ),
    bytes:
      journal.bytes +
      [...(snapshots?.kept ?? []), snapshots?.coming].reduce((sum, one) => sum + (one?.bytes ?? 0), 0),
  };
}

async function respondsOverTcp({ address }: MemberView): Promise<boolean> {
  const node = readAddress(address);
  return node !== undefined && (await runningNodes([node])).length > 0;
}

/**
 * Returns why the reporting member could not serve clients or take part in a failover. `tcp_only` are the
 * members that respond to a connection, but from which it receives no datagram.
 */
export function obstacleIn(view: ShownView, tcp_only: readonly MemberView[]): string | undefined {
  const { asked, members, troubles, kept } = view;
  const network = troubles.find(({ code }) => NETWORK_PROBLEMS.has(code));
  if (network !== undefined) return sentencesOf(network);
  const self = members.find(({ id }) => id === asked);
  if (tcp_only.length > 0) {
    return (
      `No UDP datagram arrives from ${tcp_only.map(({ address }) => address).join(' or ')}, although TCP ` +
      `connections to there work. Open the UDP port of ${self?.address}, and that of each other node, in both directions.`
    );
  }
  if (self?.role === 'joining') {
    return (
      'The node is not a voter yet. If it is not copying data, check that the other machines can reach ' +
      `${self.address} over UDP and TCP.`
    );
  }
  const is_served = !kept || kept.member !== null;
  // The first machine of several can do no more until the next one is set up.
  const is_ready = self?.report?.ready === true || troubles.some(({ code }) => code === 'awaiting-voter');
  if (is_ready && is_served) return undefined;
  const [problem] = troubles;
  return problem === undefined ? 'The node is not ready.' : sentencesOf(problem);
}

function sentencesOf({ text, advice, command }: Problem): string {
  return [text, advice, ...(command === undefined ? [] : [`"${command}"`])].join(' ');
}

async function withLog(unit: string, obstacle: string): Promise<CommandFailure> {
  const journal = ['--unit', unit, '--lines', `${LOG_LINES}`, '--output', 'cat'];
  const log = await outputOf('journalctl', ...journal).catch(() => '');
  const lines = log.split('\n').filter((line) => line !== '');
  return new CommandFailure(
    `${unit} has not become a usable member.\n${paragraph(obstacle, '- ')}` +
      `The end of "journalctl -u ${unit}":\n${lines
        .map((line) => paragraph(line, '  '))
        .join('')
        .trimEnd()}`,
  );
}
