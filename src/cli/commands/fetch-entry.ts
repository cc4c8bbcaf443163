/** Reads one entry of a running node's log, for `paxosd journal --entry`. */
import { listOf } from '../../cluster/members/member-lists.js';
import { nameOf } from '../../core/types/address.js';
import type { Decree } from '../../core/types/decree.js';
import { agentOfId, entry as entryOf } from '../../core/types/ids.js';
import { systemEntryOf } from '../../core/types/system-entry.js';
import { formatAddress, parseAddress, type Address } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import { advise } from '../../net/common/dial.js';
import { fetchLog, type FetchOptions } from '../../net/log/fetch-log.js';
import type { LoggedEntry } from '../terminal/entry-text.js';
import { CommandFailure } from '../terminal/failure.js';
import { logOf } from './live-source.js';

/**
 * The time of an entry is that of the last time entry, so each attempt reads this many earlier ones. The leader logs
 * the time at most 10 ms before a request, and no cluster logs as many entries as the last number in that time.
 */
const LOOKBACKS = [16, 512, 16_384];

type Peer = Omit<FetchOptions, 'first' | 'onEntry' | 'onEnded'>;

/** The last entry of a range and its time, or the start of the node's log if that is after the start of the range. */
type Range = Omit<LoggedEntry, 'entry'> | { readonly log_start: number };

export async function fetchEntry(
  node: Address,
  entry: number,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<LoggedEntry> {
  const log = await logOf(node, timeout_ms, credentials);
  const subject = `cannot read entry ${entry.toLocaleString('en')} from ${formatAddress(node)}`;
  if (entry >= log.committed) {
    throw new CommandFailure(
      `${subject}: it knows only the entries below ${log.committed.toLocaleString('en')}`,
    );
  }
  const agents = log.agents.map((agent) => parseAddress(agent, 'a member'));
  const peer = {
    peer: node,
    credentials,
    name: nameOf(agents, agentOfId(log.member)),
    members: listOf({ agents, cluster: log.cluster }),
    connect_timeout_ms: timeout_ms,
    idle_timeout_ms: timeout_ms,
  };
  let log_start = 0;
  for (let attempt = 0; log_start <= entry;) {
    const first = Math.max(log_start, entry - (LOOKBACKS[attempt] ?? 0));
    const range = await readRange(peer, first, entry, subject);
    if ('log_start' in range) {
      log_start = range.log_start;
      continue;
    }
    attempt++;
    if (range.time_ms !== undefined || first === log_start || attempt === LOOKBACKS.length) {
      return { entry, ...range };
    }
  }
  throw new CommandFailure(
    `${subject}: a snapshot has replaced the entries below ${log_start.toLocaleString('en')}. Another member may still have it`,
  );
}

function readRange(peer: Peer, first: number, last: number, subject: string): Promise<Range> {
  const { promise, resolve, reject } = Promise.withResolvers<Range>();
  let time_ms: number | undefined;
  const onEntry = (entry: number, decree: Decree): void => {
    const logged_ms = systemEntryOf(decree)?.time_ms;
    if (logged_ms !== undefined) time_ms = Math.max(time_ms ?? 0, logged_ms);
    if (entry < last) return;
    fetch.cancel();
    resolve({ decree, time_ms });
  };
  const fetch = fetchLog({
    ...peer,
    first: entryOf(first),
    onEntry,
    onCompacted: (log_start) => {
      if (log_start > first) resolve({ log_start });
    },
    onEnded: (reason) => reject(new CommandFailure(`${subject}: ${advise(reason, peer.credentials)}`)),
  });
  return promise;
}
