import { MAX_ROUND_JUMP } from '../../core/types/limits.js';
import { MessageType, type Greeting } from '../../core/types/message.js';
import { LOOPBACK } from '../harness/server.js';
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
    rule: 'A Prepare above every promise draws a Promise of its round; where nothing was accepted it says round −1.',
    run: withPeers(async ({ harness, one: peer, low }) => {
      const { roundvalue } = await promised(harness, peer, low);
      if (roundvalue.round !== -1)
        throw new Violation(`it reports round ${roundvalue.round} at entry 0, and has accepted nothing`);
    }),
  },
  {
    name: 'promise-kept',
    level: 'must',
    clause: PREPARE,
    rule: 'Who has promised a round promises none below it, and not the same one to another agent.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      rival.send(prepare(low, entry));
      rival.send(prepare(middle, entry));
      await acceptedBy(harness, leader, entry, middle, FIRST);
      const what = `it has promised round ${middle} to ${leader.name}, and gives another agent a Promise of that or a lower one`;
      await never(rival, what, of(MessageType.Promise));
    }),
  },
  {
    name: 'promise-again',
    level: 'extension',
    clause: PREPARE,
    rule: 'Whoever has the promise is answered again: the first answer may be lost.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, entry, low }) => {
      await promised(harness, peer, low);
      const again = await peer.sendRequest(prepare(low, entry), harness.timeout_ms, of(MessageType.Promise));
      if (again === undefined) throw new Violation('the same Prepare draws no second Promise');
    }),
  },
  {
    name: 'nack',
    level: 'must',
    clause: PREPARE,
    rule: 'A Prepare below the promise is refused with a Nack that repeats its round.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      const nack = await rival.sendRequest(prepare(low, entry), harness.timeout_ms, of(MessageType.Nack));
      if (nack === undefined) throw new Violation('no Nack comes');
      if (nack.round !== low) throw new Violation(`the Nack names round ${nack.round}; ${low} was refused`);
    }),
  },
  {
    name: 'nack-promised',
    level: 'extension',
    clause: 'Nack',
    rule: 'A Nack says in `promised` which round stands in the way.',
    needs: 'nack',
    run: withPeers(async ({ harness, one: leader, other: rival, entry, low, middle }) => {
      await follow(harness, leader, middle);
      const nack = await rival.sendRequest(prepare(low, entry), harness.timeout_ms, of(MessageType.Nack));
      if (nack?.promised !== middle)
        throw new Violation(`it says ${nack?.promised ?? 0}, and has promised ${middle}`);
    }),
  },
  {
    name: 'heartbeat-nack',
    level: 'extension',
    clause: 'Heartbeats',
    rule: 'A Heartbeat below the promise is refused, so that its leader learns of the higher round.',
    needs: 'nack-promised',
    run: withPeers(async ({ harness, one: old, other: next, low, middle }) => {
      await follow(harness, next, middle);
      old.lead(low);
      const nack = await old.receive(harness.timeout_ms, of(MessageType.Nack));
      if (nack?.promised !== middle) throw new Violation('no Nack with `promised` comes');
    }),
  },
  {
    name: 'far-round',
    level: 'extension',
    clause: 'Rounds',
    rule: 'A message whose round is more than 2^28 above the promise is dropped: no single one uses up the supply.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, other, entry, low, middle }) => {
      await promised(harness, peer, low);
      other.send(prepare(low + 2 * MAX_ROUND_JUMP, entry));
      const next = await peer.sendRequest(
        prepare(middle, entry),
        harness.timeout_ms,
        of(MessageType.Promise),
      );
      if (next === undefined)
        throw new Violation('it takes such a round, and refuses lower ones from then on');
      await never(other, 'it promises such a round', of(MessageType.Promise));
    }),
  },
];

const ACCEPTANCES: readonly AgentCheck[] = [
  {
    name: 'accept',
    level: 'must',
    clause: ACCEPT,
    rule: 'An AcceptRequest of the round that was promised to its sender is accepted, and the Accepted repeats it.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      const { value, request } = await acceptedBy(harness, leader, entry, middle, FIRST);
      if (value !== FIRST.value || request.id !== FIRST.id || request.no !== FIRST.no)
        throw new Violation('the Accepted names another decree than the AcceptRequest');
      await acceptedBy(harness, leader, entry, middle, FIRST);
    }),
  },
  {
    name: 'one-decree',
    level: 'must',
    clause: ACCEPT,
    rule: 'Of two decrees for one entry in one round, the second is not accepted.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      await acceptedBy(harness, leader, entry, middle, FIRST);
      leader.send(acceptRequest(entry, middle, SECOND));
      const isWrong = of(MessageType.Accepted, ({ value }) => value === SECOND.value);
      await never(leader, 'it accepts both', isWrong);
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
      await never(rival, `it has promised ${middle}, and accepts in round ${low}`, of(MessageType.Accepted));
    }),
  },
  {
    name: 'accept-raises',
    level: 'must',
    clause: ACCEPT,
    rule: 'Accepting raises the promise to the round in which it accepts (counterexample 3).',
    needs: 'accept',
    run: withPeers(async ({ harness, one: old, other: next, entry, middle, high }) => {
      await promised(harness, old, middle);
      const vote = await next.sendRequest(
        acceptRequest(entry, high, SECOND),
        harness.timeout_ms,
        of(MessageType.Accepted),
      );
      if (vote === undefined) throw new Inconclusive('it accepts only in rounds that it has promised before');
      old.inbox.clear();
      old.send(acceptRequest(entry + 1, middle, FIRST));
      await acceptedBy(harness, next, entry + 2, high, FIRST);
      await never(
        old,
        `it has accepted in round ${high}, and then in round ${middle}`,
        of(MessageType.Accepted),
      );
    }),
  },
  {
    name: 'overwrite',
    level: 'extension',
    clause: ACCEPT,
    rule: 'What was accepted in a lower round gives way to the decree of a higher one.',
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
    rule: 'A value of 60,000 bytes fits a datagram, and is accepted.',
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
    rule: 'A Promise reports what was accepted at its entry, and in which round.',
    needs: 'accept',
    run: withPeers(async (fixture) => {
      const { harness, other, low, middle } = fixture;
      await acceptOne(fixture);
      const { roundvalue } = await promised(harness, other, middle);
      if (roundvalue.round === low && roundvalue.value === FIRST.value) return;
      throw new Violation(
        `it reports ${JSON.stringify(roundvalue.value)} of round ${roundvalue.round}; it has accepted "first" in round ${low}`,
      );
    }),
  },
  {
    name: 'report-request',
    level: 'extension',
    clause: 'Promise',
    rule: 'The report names the request of the value: without it a decree is another one, and its agent must not vote.',
    needs: 'report',
    run: withPeers(async (fixture) => {
      await acceptOne(fixture);
      const { roundvalue } = await promised(fixture.harness, fixture.other, fixture.middle);
      const { id, no } = roundvalue.request;
      if (id !== FIRST.id || no !== FIRST.no)
        throw new Violation('`roundvalue.request` is not that of the AcceptRequest');
    }),
  },
  {
    name: 'report-length',
    level: 'extension',
    clause: 'Promise',
    rule: '`length` says where the acceptances end: without it an agent must not vote in a cluster whose log matters.',
    needs: 'report',
    run: withPeers(async (fixture) => {
      await acceptWithHole(fixture);
      const { length } = await promised(fixture.harness, fixture.other, fixture.middle);
      const last = fixture.entry + 2;
      if (length === last + 1) return;
      throw new Violation(
        `it says ${length}; the last entry that it has accepted is ${last}, so it is ${last + 1}`,
      );
    }),
  },
  {
    name: 'report-all',
    level: 'extension',
    clause: PREPARE,
    rule: 'One Prepare draws a Promise for each entry up to `length`, holes included.',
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
        if (report === undefined) throw new Violation(`no Promise comes for entry ${at}`);
        if (report.roundvalue.round !== round)
          throw new Violation(`for entry ${at} it reports round ${report.roundvalue.round}; it is ${round}`);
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
    rule: 'A promise is in the log before the Promise leaves, and holds after a crash.',
    needs: 'promise-kept',
    run: withPeers(async ({ harness, one: peer, other: rival, entry, middle, high, highest }) => {
      await promised(harness, peer, high);
      await harness.crash();
      const wrong = of(MessageType.Promise, ({ round }) => round < high);
      const back = of(MessageType.Promise, ({ round }) => round === highest);
      const end_ms = performance.now() + harness.timeout_ms;
      // Alternate between the two Prepares until one gets a reply, because the restart may take a while.
      for (let isBack = false; !isBack;) {
        const found = await rival.sendRequest(prepare(middle, entry), MUST_NOT_MS, wrong);
        if (found !== undefined)
          throw new Violation(
            `it had promised round ${high} before the crash, and promises ${found.round} after it`,
          );
        isBack = (await peer.sendRequest(prepare(highest, entry), MUST_NOT_MS, back)) !== undefined;
        if (!isBack && performance.now() > end_ms)
          throw new Violation(`it answers no Prepare for ${harness.timeout_ms} ms after a crash`);
      }
      await never(
        rival,
        `it had promised round ${high} before the crash, and promises a lower one after it`,
        wrong,
      );
    }),
  },
  {
    name: 'acceptance-survives',
    level: 'must',
    clause: 'Write ordering',
    rule: 'An acceptance is in the log before the Accepted leaves, and is reported after a crash.',
    needs: 'report',
    run: withPeers(async ({ harness, one: old, other: next, entry, low, middle }) => {
      await follow(harness, old, low);
      await acceptedBy(harness, old, entry, low, FIRST);
      old.stepDown();
      await harness.crash();
      const { roundvalue } = await promised(harness, next, middle);
      if (roundvalue.value !== FIRST.value)
        throw new Violation(
          `it had accepted "first" before the crash, and reports round ${roundvalue.round} after it`,
        );
    }),
  },
];

/** Uses a separate agent process, because strace slows it down. */
const FLUSHES: readonly AgentCheck[] = [
  {
    name: 'flushed',
    level: 'must',
    clause: 'Write ordering',
    rule: 'The log is flushed to the disk before a Promise or an Accepted leaves (told by strace).',
    needs: 'accept',
    run: async (harness) => {
      if (!isOnPath('strace')) throw new Inconclusive('it needs strace');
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
    rule: 'What is malformed is dropped, and spoils nothing else.',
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
    rule: 'A datagram may hold several objects, one on a line; each is handled by itself.',
    needs: 'accept',
    run: withPeers(async ({ harness, one: leader, entry, middle }) => {
      await follow(harness, leader, middle);
      leader.inbox.clear();
      leader.send(acceptRequest(entry, middle, FIRST), acceptRequest(entry + 1, middle, SECOND));
      const vote = await leader.receive(
        harness.timeout_ms,
        of(MessageType.Accepted, (vote) => vote.entry === entry + 1),
      );
      if (vote === undefined) throw new Violation('the second of two AcceptRequests is not answered');
    }),
  },
  {
    name: 'other-name',
    level: 'extension',
    clause: 'Datagrams',
    rule: 'A message that names another agent than its datagram comes from is dropped (counterexample 13).',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, other, entry, low, middle, high }) => {
      await promised(harness, peer, low);
      peer.send({ ...prepare(middle, entry), fromport: String(other.port) });
      await promised(harness, peer, high);
      await never(
        other,
        'it takes a Prepare for that of an agent which did not send it',
        of(MessageType.Promise),
      );
    }),
  },
  {
    name: 'own-port',
    level: 'extension',
    clause: 'Datagrams',
    rule: 'Datagrams leave from the agent’s own address and port; those from elsewhere are dropped by paxosd.',
    needs: 'promise',
    run: withPeers(async ({ harness, one: peer, entry, low }) => {
      peer.send(prepare(low, entry));
      const timer = setInterval(() => peer.send(prepare(low, entry)), 100);
      const received = await peer.inbox.take(harness.timeout_ms);
      clearInterval(timer);
      if (received?.is_from_its_port !== true) throw new Violation('they leave from another port');
    }),
  },
];

const GREETINGS: readonly AgentCheck[] = [
  {
    name: 'greets',
    level: 'extension',
    clause: 'Greetings',
    rule: 'An agent tells every peer who it is: the list of agents, its journal, and a name for each of its lives.',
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
      if (first === undefined) throw new Violation('no greeting comes');
      const members = [harness.port, ...harness.peers.map(({ port }) => port)].sort((a, b) => a - b);
      const list = members.map((port) => `${LOOPBACK}:${port}`).join(',');
      if (first.members !== list)
        throw new Violation(`its \`members\` are ${first.members}; they are ${list}`);
      await harness.crash();
      const second = await greeting();
      if (second?.journal !== first.journal || second.life === first.life || second.began <= first.began)
        throw new Violation(
          'after a crash `journal` has to be the same, `life` another one, and `began` greater',
        );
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
