import { MAX_ROUND_JUMP } from '../../../src/core/types/limits.js';
import { MessageType, type Greeting } from '../../../src/core/types/message.js';
import { LOOPBACK } from '../harness/ports.js';
import { isOnPath } from '../harness/subject.js';
import { Violation, Inconclusive } from '../common/check.js';
import { of } from '../common/wire.js';
import { flushedBetween, traceCalls } from './flushes.js';
import { acceptedBy, acceptRequest, follow, prepare, promised, type DecreeSpec } from './steps.js';
import { inRole, type AgentCheck } from './role.js';
import { withPeers, MUST_NOT_MS, never, type Fixture } from './fixture.js';

const PREPARE = 'On Prepare(e, r) from p';
const ACCEPT = 'On AcceptRequest(e, r, d) from p';

const FIRST: DecreeSpec = { value: 'first', id: 77, no: 1 };
const SECOND: DecreeSpec = { value: 'second', id: 77, no: 2 };

const PROMISES: readonly AgentCheck[] = [
  {
    name: 'promise',
    level: 'must',
    clause: PREPARE,
    rule: 'A Prepare above every promise receives a Promise for its round, which reports round −1 if nothing was accepted.',
    run: withPeers(async ({ harness, one: peer, low }) => {
      const { roundvalue } = await promised(harness, peer, low);
      if (roundvalue.round !== -1) {
        throw new Violation(
          `the agent reported round ${roundvalue.round} at entry 0 although it has accepted nothing`,
        );
      }
    }),
  },
  {
    name: 'promise-kept',
    level: 'must',
    clause: PREPARE,
    rule: 'An acceptor that has promised a round promises no lower round, and not the same round to another agent.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      rival.send(prepare(low, entry));
      rival.send(prepare(middle, entry));
      await acceptedBy(harness, leader, entry, middle, FIRST);
      const what = `the agent promised round ${middle} to ${leader.name}, then sent another agent a Promise for the same or a lower round`;
      await never(rival, what, of(MessageType.Promise));
    }),
  },
  {
    name: 'promise-again',
    level: 'extension',
    clause: PREPARE,
    rule: 'The owner of the promise receives the Promise again, because the first one may be lost.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, entry, low }) => {
      await promised(harness, peer, low);
      const again = await peer.sendRequest(prepare(low, entry), harness.timeout_ms, of(MessageType.Promise));
      if (again === undefined) throw new Violation('a repeated Prepare received no second Promise');
    }),
  },
  {
    name: 'nack',
    level: 'must',
    clause: PREPARE,
    rule: 'A Prepare below the promise is rejected with a Nack that repeats its round.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      const nack = await rival.sendRequest(prepare(low, entry), harness.timeout_ms, of(MessageType.Nack));
      if (nack === undefined) throw new Violation('no Nack was received');
      if (nack.round !== low) {
        throw new Violation(`the Nack has round ${nack.round}; expected the rejected round ${low}`);
      }
    }),
  },
  {
    name: 'nack-promised',
    level: 'extension',
    clause: 'Nack',
    rule: 'A Nack reports the promised round in `promised`.',
    needs: 'nack',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      const nack = await rival.sendRequest(prepare(low, entry), harness.timeout_ms, of(MessageType.Nack));
      if (nack?.promised !== middle) {
        throw new Violation(`the Nack has promised ${nack?.promised ?? 0}; expected ${middle}`);
      }
    }),
  },
  {
    name: 'heartbeat-nack',
    level: 'extension',
    clause: 'Heartbeats',
    rule: 'A Heartbeat below the promise is rejected, so that its leader learns of the higher round.',
    needs: 'nack-promised',
    run: withPeers(async ({ harness, one: old, other: next, low, middle }) => {
      await follow(harness, next, middle);
      old.lead(low);
      const nack = await old.receive(harness.timeout_ms, of(MessageType.Nack));
      if (nack?.promised !== middle) throw new Violation('no Nack with `promised` was received');
    }),
  },
  {
    name: 'far-round',
    level: 'extension',
    clause: 'Rounds',
    rule: 'A message whose round is more than 2^28 above the promise is dropped, so that one message cannot exhaust the rounds.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, other, entry, low, middle }) => {
      await promised(harness, peer, low);
      other.send(prepare(low + 2 * MAX_ROUND_JUMP, entry));
      const next = await peer.sendRequest(
        prepare(middle, entry),
        harness.timeout_ms,
        of(MessageType.Promise),
      );
      if (next === undefined) {
        throw new Violation('the agent adopted such a round and rejected lower ones afterwards');
      }
      await never(other, 'the agent promised such a round', of(MessageType.Promise));
    }),
  },
];

const ACCEPTANCES: readonly AgentCheck[] = [
  {
    name: 'accept',
    level: 'must',
    clause: ACCEPT,
    rule: 'An AcceptRequest in the round promised to its sender is accepted, and the Accepted repeats its decree.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      const { value, request } = await acceptedBy(harness, leader, entry, middle, FIRST);
      if (value !== FIRST.value || request.id !== FIRST.id || request.no !== FIRST.no) {
        throw new Violation('the decree in the Accepted differs from that in the AcceptRequest');
      }
      await acceptedBy(harness, leader, entry, middle, FIRST);
    }),
  },
  {
    name: 'one-decree',
    level: 'must',
    clause: ACCEPT,
    rule: 'A second decree for the same entry and round is not accepted.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      await acceptedBy(harness, leader, entry, middle, FIRST);
      leader.send(acceptRequest(entry, middle, SECOND));
      const is_wrong = of(MessageType.Accepted, ({ value }) => value === SECOND.value);
      await never(leader, 'the agent accepted both decrees', is_wrong);
    }),
  },
  {
    name: 'accept-below',
    level: 'must',
    clause: ACCEPT,
    rule: 'Nothing is accepted in a round below the promise.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      rival.send(acceptRequest(entry, low, SECOND));
      await acceptedBy(harness, leader, entry, middle, FIRST);
      await never(
        rival,
        `the agent promised round ${middle}, then accepted in round ${low}`,
        of(MessageType.Accepted),
      );
    }),
  },
  {
    name: 'accept-raises',
    level: 'must',
    clause: ACCEPT,
    rule: 'An acceptance raises the promise to its round (counterexample 3).',
    needs: 'accept',
    run: withPeers(async ({ harness, one: old, other: next, entry, middle, high }) => {
      await promised(harness, old, middle);
      const vote = await next.sendRequest(
        acceptRequest(entry, high, SECOND),
        harness.timeout_ms,
        of(MessageType.Accepted),
      );
      if (vote === undefined) {
        throw new Inconclusive('the agent accepts only in rounds that it has already promised');
      }
      old.inbox.clear();
      old.send(acceptRequest(entry + 1, middle, FIRST));
      await acceptedBy(harness, next, entry + 2, high, FIRST);
      await never(
        old,
        `the agent accepted in round ${high}, then in round ${middle}`,
        of(MessageType.Accepted),
      );
    }),
  },
  {
    name: 'overwrite',
    level: 'extension',
    clause: ACCEPT,
    rule: 'A decree of a higher round overwrites an acceptance of a lower round.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: old, other: next, entry, low, middle }) => {
      await follow(harness, old, low);
      await acceptedBy(harness, old, entry, low, FIRST);
      old.stepDown();
      await follow(harness, next, middle);
      await acceptedBy(harness, next, entry, middle, SECOND);
    }),
  },
  {
    name: 'large-value',
    level: 'must',
    clause: 'Maximum value size',
    rule: 'A value of 60,000 bytes fits into a datagram and is accepted.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      await acceptedBy(harness, leader, entry, middle, { ...FIRST, value: 'x'.repeat(60_000) });
    }),
  },
];

/** Has the agent accept one entry from a leader, which then stops sending. */
async function acceptOne({ harness, one, entry, low }: Fixture): Promise<void> {
  await follow(harness, one, low);
  await acceptedBy(harness, one, entry, low, FIRST);
  one.stepDown();
}

/** Has the agent accept two entries with a hole between them. */
async function acceptWithHole({ harness, one, entry, low }: Fixture): Promise<void> {
  await follow(harness, one, low);
  await acceptedBy(harness, one, entry, low, FIRST);
  await acceptedBy(harness, one, entry + 2, low, SECOND);
  one.stepDown();
}

const REPORTS: readonly AgentCheck[] = [
  {
    name: 'report',
    level: 'must',
    clause: PREPARE,
    rule: 'A Promise reports the value and round of the acceptance at its entry.',
    needs: 'accept',
    run: withPeers(async (fixture) => {
      const { harness, other, low, middle } = fixture;
      await acceptOne(fixture);
      const { roundvalue } = await promised(harness, other, middle);
      if (roundvalue.round === low && roundvalue.value === FIRST.value) return;
      throw new Violation(
        `the agent reported ${JSON.stringify(roundvalue.value)} in round ${roundvalue.round}; expected "first" in round ${low}`,
      );
    }),
  },
  {
    name: 'report-request',
    level: 'extension',
    clause: 'Promise',
    rule: 'A report includes the request of the value. Without it the decree is a different one, and the agent must not vote.',
    needs: 'report',
    run: withPeers(async (fixture) => {
      await acceptOne(fixture);
      const { roundvalue } = await promised(fixture.harness, fixture.other, fixture.middle);
      const { id, no } = roundvalue.request;
      if (id !== FIRST.id || no !== FIRST.no) {
        throw new Violation('`roundvalue.request` differs from the request in the AcceptRequest');
      }
    }),
  },
  {
    name: 'report-length',
    level: 'extension',
    clause: 'Promise',
    rule: '`length` marks the end of the acceptances. An agent without it must not vote in a cluster whose log matters.',
    needs: 'report',
    run: withPeers(async (fixture) => {
      await acceptWithHole(fixture);
      const { length } = await promised(fixture.harness, fixture.other, fixture.middle);
      const last = fixture.entry + 2;
      if (length === last + 1) return;
      throw new Violation(
        `the agent reported length ${length}; its last accepted entry is ${last}, so expected ${last + 1}`,
      );
    }),
  },
  {
    name: 'report-all',
    level: 'extension',
    clause: PREPARE,
    rule: 'One Prepare yields a Promise for each entry up to `length`, including holes.',
    needs: 'report-length',
    run: withPeers(async (fixture) => {
      const { harness, other, entry, low, middle } = fixture;
      await acceptWithHole(fixture);
      await promised(harness, other, middle);
      for (const [at, round] of [
        [entry + 1, -1],
        [entry + 2, low],
      ] as const) {
        const report = await other.receive(
          harness.timeout_ms,
          of(MessageType.Promise, (reply) => reply.entry === at),
        );
        if (report === undefined) throw new Violation(`no Promise was received for entry ${at}`);
        if (report.roundvalue.round !== round) {
          throw new Violation(
            `for entry ${at} the agent reported round ${report.roundvalue.round}; expected ${round}`,
          );
        }
      }
    }),
  },
];

/** State that must survive a crash. */
const CRASHES: readonly AgentCheck[] = [
  {
    name: 'promise-survives',
    level: 'must',
    clause: 'Write ordering',
    rule: 'A promise is journaled before the Promise is sent, and survives a crash.',
    needs: 'promise-kept',
    run: withPeers(async ({ harness, one: peer, other: rival, entry, middle, high, highest }) => {
      await promised(harness, peer, high);
      await harness.crash();
      const wrong = of(MessageType.Promise, ({ round }) => round < high);
      const back = of(MessageType.Promise, ({ round }) => round === highest);
      const end_ms = performance.now() + harness.timeout_ms;
      // Alternate between the two Prepares until one gets a reply, because the restart may take a while.
      for (let is_back = false; !is_back;) {
        const found = await rival.sendRequest(prepare(middle, entry), MUST_NOT_MS, wrong);
        if (found !== undefined) {
          throw new Violation(
            `the agent promised round ${high} before the crash and round ${found.round} after it`,
          );
        }
        is_back = (await peer.sendRequest(prepare(highest, entry), MUST_NOT_MS, back)) !== undefined;
        if (!is_back && performance.now() > end_ms) {
          throw new Violation(
            `the agent replied to no Prepare within ${harness.timeout_ms} ms after a crash`,
          );
        }
      }
      await never(
        rival,
        `the agent promised round ${high} before the crash and a lower round after it`,
        wrong,
      );
    }),
  },
  {
    name: 'acceptance-survives',
    level: 'must',
    clause: 'Write ordering',
    rule: 'An acceptance is journaled before the Accepted is sent, and is reported after a crash.',
    needs: 'report',
    run: withPeers(async ({ harness, one: old, other: next, entry, low, middle }) => {
      await follow(harness, old, low);
      await acceptedBy(harness, old, entry, low, FIRST);
      old.stepDown();
      await harness.crash();
      const { roundvalue } = await promised(harness, next, middle);
      if (roundvalue.value !== FIRST.value) {
        throw new Violation(
          `the agent accepted "first" before the crash, but reported round ${roundvalue.round} after it`,
        );
      }
    }),
  },
];

/** Uses a separate agent process, because strace slows it down. */
const FLUSHES: readonly AgentCheck[] = [
  {
    name: 'flushed',
    level: 'must',
    clause: 'Write ordering',
    rule: 'The journal is flushed to disk before a Promise or an Accepted is sent (checked with strace).',
    needs: 'accept',
    run: async (harness) => {
      if (!isOnPath('strace')) throw new Inconclusive('strace is not installed');
      traceCalls(harness);
      await withPeers(async ({ one, entry, middle, high }) => {
        // A first promise ensures that the writes at startup are finished.
        await promised(harness, one, middle);
        await promised(harness, one, high);
        await flushedBetween(harness, prepare(high, entry), MessageType.Promise, high);
        await acceptedBy(harness, one, entry, high, FIRST);
        await flushedBetween(harness, acceptRequest(entry, high, FIRST), MessageType.Accepted, high);
      })(harness);
    },
  },
];

/** Validation of datagrams and their senders. */
const SENDERS: readonly AgentCheck[] = [
  {
    name: 'malformed',
    level: 'must',
    clause: 'Datagrams',
    rule: 'A malformed datagram is dropped and has no other effect.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, low, middle }) => {
      await promised(harness, peer, low);
      for (const bytes of MALFORMED) peer.write(Buffer.from(bytes, 'latin1'));
      await promised(harness, peer, middle);
    }),
  },
  {
    name: 'several',
    level: 'extension',
    clause: 'Datagrams',
    rule: 'A datagram may contain several objects, one per line, which are processed independently.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      leader.inbox.clear();
      leader.send(acceptRequest(entry, middle, FIRST), acceptRequest(entry + 1, middle, SECOND));
      const vote = await leader.receive(
        harness.timeout_ms,
        of(MessageType.Accepted, (vote) => vote.entry === entry + 1),
      );
      if (vote === undefined) throw new Violation('the second of two AcceptRequests received no reply');
    }),
  },
  {
    name: 'other-name',
    level: 'extension',
    clause: 'Datagrams',
    rule: 'A message whose sender fields differ from the source of its datagram is dropped (counterexample 13).',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, other, entry, low, middle, high }) => {
      await promised(harness, peer, low);
      peer.send({ ...prepare(middle, entry), fromport: String(other.port) });
      await promised(harness, peer, high);
      await never(
        other,
        'the agent attributed a Prepare to an agent that did not send it',
        of(MessageType.Promise),
      );
    }),
  },
  {
    name: 'own-port',
    level: 'extension',
    clause: 'Datagrams',
    rule: 'An agent sends datagrams from its own address and port, because paxosd drops all others.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, entry, low }) => {
      peer.send(prepare(low, entry));
      const timer = setInterval(() => peer.send(prepare(low, entry)), 100);
      const received = await peer.inbox.take(harness.timeout_ms);
      clearInterval(timer);
      if (received?.is_from_its_port !== true) {
        throw new Violation('the agent sent datagrams from another port');
      }
    }),
  },
];

const GREETINGS: readonly AgentCheck[] = [
  {
    name: 'greets',
    level: 'extension',
    clause: 'Greetings',
    rule: 'An agent greets every peer with its member list, its journal name and its incarnation.',
    run: async (harness) => {
      const [peer] = await harness.start();
      const greeting = async (): Promise<Greeting | undefined> =>
        (
          await peer?.receive(
            harness.timeout_ms,
            of(MessageType.Empty, (reply) => reply.greeting !== undefined),
          )
        )?.greeting;
      const first = await greeting();
      if (first === undefined) throw new Violation('no greeting was received');
      const members = [harness.port, ...harness.peers.map(({ port }) => port)].sort((a, b) => a - b);
      const list = members.map((port) => `${LOOPBACK}:${port}`).join(',');
      if (first.members !== list) {
        throw new Violation(`the greeting has members ${first.members}; expected ${list}`);
      }
      await harness.crash();
      const second = await greeting();
      if (second?.journal !== first.journal || second.life === first.life || second.began <= first.began) {
        throw new Violation(
          'after a crash, `journal` must be unchanged, `life` different and `began` greater',
        );
      }
    },
  },
];

/** Invalid datagrams, encoded as latin1. */
const MALFORMED = [
  '',
  '\n',
  '{',
  '[]',
  'null',
  '"text"',
  '\xff\xfe',
  '{"type":1}',
  '{"type":99}',
  '{"type":"1"}',
  '{"type":4,"request":7}',
  '{"type":1,"request":{},"round":-5}',
  '{"type":1,"request":{},"round":1e400}',
  '['.repeat(20_000),
  'x'.repeat(65_507),
];

/** All checks for acceptors. */
export const ACCEPTOR_CHECKS: readonly AgentCheck[] = [
  ...inRole('follower', [...PROMISES, ...ACCEPTANCES, ...REPORTS, ...CRASHES, ...SENDERS]),
  ...GREETINGS,
  ...FLUSHES,
];
