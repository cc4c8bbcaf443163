/**
 * Format constants. They are identical on all agents of a cluster, stored in each agent's identity file and
 * never configurable. Agents that disagreed on one could derive different states from the same log (spec.md,
 * "Limits").
 */

/** The largest UDP payload over IPv4: 65,535 less 20 bytes of IP header and 8 of UDP. */
export const MAX_DATAGRAM_BYTES = 65_507;

/**
 * Size without the value of the longest message among Promise, Nack, AcceptRequest and Accepted, which is
 * Nack. It assumes 16-digit numbers, two addresses, explicit zero values, and a space after each colon and
 * comma as the most verbose encoders write it. A test in `test/wire` builds that message and checks this
 * number.
 */
export const MESSAGE_OVERHEAD_BYTES = 473;

/**
 * The largest value that fits a datagram, in bytes of JSON text under the worst escaping of common encoders
 * (`valueCost`). An agent in any language can therefore always report a value that was admitted.
 */
export const MAX_VALUE_COST = MAX_DATAGRAM_BYTES - MESSAGE_OVERHEAD_BYTES;

/**
 * The largest value, counted the same way, once a configuration entry records that all members support format
 * version 2. Messages with a value above MAX_VALUE_COST are sent over TCP (spec.md, "Large values").
 */
export const MAX_LARGE_VALUE_COST = 1024 * 1024;

/** The longest message with a value. */
export const MAX_MESSAGE_BYTES = MAX_LARGE_VALUE_COST + MESSAGE_OVERHEAD_BYTES;

/**
 * The accept window (W in spec.md): how many entries beyond its own or the sender's commit index an acceptor
 * accepts. Four times MAX_ENTRIES_IN_FLIGHT.
 */
export const ACCEPT_WINDOW_ENTRIES = 4096;

/**
 * Sessions in the table that deduplicates requests (S in spec.md). With 256 request numbers each, they take
 * about 60 MB.
 */
export const MAX_SESSIONS = 4096;

/**
 * Executed requests whose numbers are kept per session (K in spec.md): twice as many as one client may have
 * in flight.
 */
export const MAX_NUMBERS_PER_SESSION = 256;

/** The keyed requests whose keys are retained at least (spec.md, "Keyed requests"). They take about 20 MB. */
export const RETAINED_KEYS = 100_000;

/** Keys are dropped in generations of this size. A copy of the table copies one generation. */
export const KEYS_PER_GENERATION = 4_000;

/** Rounds stay below this, so that a session id, round × 2^16 + k, is a safe integer. */
export const MAX_ROUND = 2 ** 37;

/** How far above `promised` one message may jump. Exhausting the rounds would take 2^9 such messages. */
export const MAX_ROUND_JUMP = 2 ** 28;

/**
 * A rebuilt cluster starts at least this far above the known rounds, because the original cluster may have
 * continued.
 */
export const RECOVERED_ROUND_JUMP = 2 ** 20;

/**
 * A rebuilt cluster also adds a random offset to its starting round: at most this fraction of the rounds that
 * remain below MAX_ROUND_JUMP, above which a new member ignores messages. Clusters rebuilt from the same
 * source then start at different rounds and never issue the same session id. This allows a chain of about 70
 * rebuilds.
 */
export const RECOVERED_ROUND_SHARE = 1 / 16;

/** Bytes of Promises sent in response to one Prepare: a burst that fits a default receive buffer. */
export const MAX_PROMISE_BYTES = 64 * 1024;

/**
 * A candidate that receives this much within a retransmission interval does not request a batch again. On a
 * slow link the duplicates would displace the entries that it is waiting for.
 */
export const BUSY_PROMISE_BYTES = 16 * 1024;

/**
 * Entry numbers from here on identify leadership checks: Prepares by which a leader verifies that it still
 * leads (spec.md, "Reads"). No log gets this long, and another 2^52 safe integers remain for checks.
 */
export const FIRST_CHECK_ENTRY = 2 ** 52;

export function isLeadershipCheck(entry: number): boolean {
  return entry >= FIRST_CHECK_ENTRY;
}

/** Alarms and calls that one response may schedule: more than a program needs, yet quick to apply. */
export const MAX_SCHEDULED_ACTIONS = 256;

/** Agents in a cluster: votes are counted in the bits of a 32-bit integer. */
export const MAX_AGENTS = 31;

/* The remaining constants bound memory and work. They may safely differ between agents. */

/**
 * An Accepted message omits a value of more characters than this, except to a basic member. It cannot be
 * lowered: the leaders of all releases since 0.2.0 ignore a vote that omits a shorter value.
 */
export const MAX_VOTED_LENGTH = 2_730;

/** Entries that a leader has proposed and not yet seen chosen. */
export const MAX_ENTRIES_IN_FLIGHT = 1024;

/**
 * Nothing more is proposed while the large values in flight have this total length. They share one connection
 * per agent, which buffers only a few.
 */
export const MAX_LARGE_LENGTH_IN_FLIGHT = 2 * 1024 * 1024;

/** Requests that may wait for capacity to be proposed. Beyond this, clients get `overloaded`. */
export const MAX_REQUESTS_QUEUED = 4096;

/** Pending requests per connection. */
export const MAX_REQUESTS_PER_CLIENT = 128;

/**
 * Reads that may wait for a leadership check or for the application. Beyond this, clients get `overloaded`.
 */
export const MAX_OPEN_READS = 4096;

/**
 * Reads that may be pending in the application; equal to MAX_UNANSWERED_ENTRIES, the limit for log entries.
 * The others wait in the core, where they can still be dropped if their clients disconnect to retry
 * elsewhere.
 */
export const MAX_READS_SUBMITTED = 256;

/**
 * Committed entries kept in memory; older ones are read from the journal. This equals MAX_OPEN_REQUESTS, so
 * that a leader's application gets the entries of all pending requests from memory. On a busy leader, twice
 * as many would survive two young-generation collections and cost 20 MiB.
 */
export const RETAINED_ENTRIES = 2048;

/**
 * Total length of the committed values kept in memory. An unparsed value (`RawValue`) counts as the length of
 * its JSON text.
 */
export const RETAINED_VALUE_LENGTH = 16 * 1024 * 1024;

/** A witness has no application that would read its entries. */
export const WITNESS_RETAINED_VALUE_LENGTH = 256 * 1024;

/** Total length of the responses cached for clients that retry. */
export const RETAINED_ANSWER_LENGTH = 16 * 1024 * 1024;

/** Fixed cost per cached response, so that the number of empty responses is bounded too. */
export const ANSWER_OVERHEAD_LENGTH = 64;

/**
 * Acceptances kept in memory: those of retained entries and, during catch-up, those of new proposals. Beyond
 * this, only entries within ACCEPT_WINDOW_ENTRIES of the agent's own commit index are accepted until memory
 * is freed.
 */
export const MAX_HELD_ENTRIES = 2 ** 19;

/** The same limit for the total length of their values. */
export const MAX_HELD_LENGTH = 64 * 1024 * 1024;

/** Entries retransmitted per tick, oldest first: a few datagrams' worth. */
export const MAX_RETRANSMITTED_ENTRIES = 32;

/** Matches a character that costs more than one byte. */
const COSTLY_CHARACTER = /[^\x20-\x7e]|["\\/<>&]/g;

/**
 * The first costly characters are found by regular expression, which is fast if they are rare. After this
 * many, every character is scanned.
 */
const MAX_SEARCHES = 64;

/**
 * Worst-case length of `value` in bytes of JSON, over the encoders in common use. `"`, `\` and `/` cost two
 * bytes. Control characters, DEL, `<`, `>`, `&` and each non-ASCII UTF-16 unit cost six.
 */
export function valueCost(value: string): number {
  let cost = value.length;
  COSTLY_CHARACTER.lastIndex = 0;
  for (let searches = 0; searches < MAX_SEARCHES; searches++) {
    if (!COSTLY_CHARACTER.test(value)) return cost;
    cost += costOfUnit(value.charCodeAt(COSTLY_CHARACTER.lastIndex - 1)) - 1;
  }
  for (let i = COSTLY_CHARACTER.lastIndex; i < value.length; i++) cost += costOfUnit(value.charCodeAt(i)) - 1;
  return cost;
}

function costOfUnit(unit: number): number {
  if (unit === 0x22 || unit === 0x5c || unit === 0x2f) return 2;
  if (unit === 0x3c || unit === 0x3e || unit === 0x26) return 6;
  return unit < 0x20 || unit > 0x7e ? 6 : 1;
}

const BACKSLASH = 0x5c;

/** Cost of a character, indexed by its first UTF-8 byte. Continuation bytes cost nothing. */
const COST_OF_BYTE = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte < 0x80 ? costOfUnit(byte) : byte < 0xc0 ? 0 : byte < 0xf0 ? 6 : 12,
);

/**
 * Like `valueCost`, for the bytes between the quotes of a JSON string. Every escape in them must be a
 * backslash and one character.
 */
export function literalCost(bytes: Uint8Array, start: number, end: number): number {
  let cost = 0;
  for (let i = start; i < end; i++) {
    const byte = bytes[i] ?? 0;
    if (byte !== BACKSLASH) cost += COST_OF_BYTE[byte] ?? 0;
    // An escaped quote or backslash costs 2; the other escapes are control characters.
    else cost += COST_OF_BYTE[bytes[++i] ?? 0] === 2 ? 2 : 6;
  }
  return cost;
}

/** Whether a value of this length fits a datagram regardless of its characters. */
export function isShort(length: number): boolean {
  return length * 6 <= MAX_VALUE_COST;
}

/**
 * How much a Promise with this value counts towards MAX_PROMISE_BYTES. Acceptor and candidate use the same
 * formula.
 */
export function promiseCost(value: string): number {
  return MESSAGE_OVERHEAD_BYTES / 2 + valueCost(value);
}
