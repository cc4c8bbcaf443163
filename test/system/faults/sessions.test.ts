import { expect } from 'chai';
import {
  encodeKvRequest,
  RequestError,
  UnknownOutcomeError,
  type Answer,
  type Client,
  type KvRequest,
} from '../../../clients/typescript/index.js';
import type { AgentStatus } from '../../../src/server/monitoring/status.js';
import type { Cluster } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';
import { errorCode, type Raw } from '../../support/process-wire.js';
import type { SeededRandom } from '../../support/random.js';
import { STABLE_LEADER_FLAGS } from './network/support.js';
import { seededRandom } from './support/random.js';
import { checkedTitle } from './support/porcupine.js';
import {
  executedIn,
  expectConsistent,
  load,
  SHORT_TIMEOUTS,
  type Acknowledged,
  type Load,
} from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { abandonedSession, EXPIRED, NumberedRequests, SessionModel, REUSED } from './support/numbers.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** The request numbers per key. Small, because concurrent requests can be linearized in any order. */
const GROUP = 4;

/** The number of leaders that are paused with requests that are then retried at the successor. */
const PAUSES = deep(2, 50);
const REQUESTS_PER_PAUSE = 12;

/**
 * The number of leaders killed with an unreplicated tail, its length, and the part that is retried at the next leader.
 */
const RECOVERED_TAILS = deep(1, 40);
const TAIL_LENGTH = 20;
const RETRIED_EARLY = 3;

/** The number of contended sessions, their clients, and the request numbers that each client sends. */
const SHARED_SESSIONS = deep(2, 40);
const CONTENDERS = ['left', 'right', 'middle'];
const CONTENDED_NUMBERS = 20;

/** The number of sessions taken over from active clients. */
const TAKEOVERS = deep(30, 2_000);

/** The number of random request numbers, and the interval between leader kills. */
const STEPS = deep(120, 6_000);
const BETWEEN_DEATHS = deep(50, 300);
/** More request numbers than a session retains, so that some have expired from the start. */
const HEAD_START = 320;
const BATCH = 64;
const MAX_GAP = 3;

/** The number of requests with a foreign session id. */
const INTRUSIONS = deep(40, 2_000);

/** The sessions of this many latest requests are certainly still active. */
const RECENT = 20;

/** The error codes of a node that is not currently the leader. */
const NOT_NOW = new Set(['leadership-lost', 'no-leader', 'stopping']);

function put(key: string, value: string): KvRequest {
  return { op: 'put', key, value };
}

/** Each group of request numbers shares a key. */
function keyOf(prefix: string, round: number, no: number): string {
  return `${prefix} ${round}.${Math.floor(no / GROUP)}`;
}

/** Wraps a client to resolve the unknown outcome of a request whose session was taken over. */
function inquiring(client: Client): Pick<Client, 'request'> {
  return {
    request: (value, options) =>
      client.request(value, options).catch((error: unknown) => {
        if (error instanceof UnknownOutcomeError && error.code !== 'closed') {
          return client.outcome(error, options);
        }
        throw error;
      }),
  };
}

/** Picks a recently acknowledged request. */
function recent(work: Load, random: SeededRandom): Acknowledged {
  return random.pick(work.acknowledged.slice(-RECENT));
}

/** Returns the leader's response to `message` on a new connection, with or without a session. */
function responseTo(all: Cluster, message: object, hello = true): Promise<Raw> {
  let last: unknown;
  const poll = async (): Promise<Raw | undefined> => {
    try {
      const raw = hello ? (await all.session()).raw : await all.connect(await all.leader());
      last = await raw.send(message).next();
      raw.close();
    } catch (error) {
      // The node closed the connection.
      last = String(error);
      return undefined;
    }
    const { type } = last as Raw;
    return type === 9 || NOT_NOW.has(errorCode(last as Raw) ?? '') ? undefined : (last as Raw);
  };
  return eventually(`a response to ${JSON.stringify(message)}`, poll, { seen: () => last });
}

describe(checkedTitle('faults: sessions'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `row 56: requests held by a paused leader and retried at its successor are executed once, ${PAUSES} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      for (let round = 0; round < PAUSES; round++) {
        await work.more(BETWEEN);
        const { raw, id, leader } = await all.session();
        const requests = new NumberedRequests(work, id);
        const numbers = Array.from({ length: REQUESTS_PER_PAUSE }, (_, i) => i + 1);
        const request = (no: number): KvRequest => {
          const key = keyOf('standstill', round, no);
          return no % GROUP === 0 ? { op: 'get', key } : put(key, `${round}.${no}`);
        };
        leader.process.signal('SIGSTOP');
        for (const no of numbers) raw.request(no, requests.begin(no, request(no)));
        const others = all.nodes.filter((node) => node !== leader);
        await all.leader(others);
        // The old leader resumes while the retries are in progress.
        const servers = others.map(({ name }) => name);
        const client = all.client({ ...SHORT_TIMEOUTS, servers, session: { id, no: 1 } });
        const answers = numbers.map((no) => requests.submitUntilAnswered(client, no, request(no)));
        await Promise.any(answers);
        leader.process.signal('SIGCONT');
        await Promise.all(answers);
        // Any response of the old leader must match. It may also close the connection without one.
        await raw
          .until('the responses of the old leader', () => raw.all.length > numbers.length)
          .catch(() => undefined);
        for (const { type, request: of, entry = 0, value = '' } of raw.all) {
          if (type === 8) requests.end(of?.no ?? 0, { entry, value });
        }
        raw.close();
        client.close();
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 56: a request is executed once when a dead leader's tail is committed after its retry, ${RECOVERED_TAILS} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
      const work = load(all);
      await work.more(BETWEEN);
      // The load would overwrite the entries of the tail.
      await work.stop();
      const numbers = Array.from({ length: TAIL_LENGTH }, (_, i) => i + 1);
      const twice: NumberedRequests[] = [];
      for (let tries = 0; twice.length < RECOVERED_TAILS; tries++) {
        const { raw, id, leader } = await all.session();
        const requests = new NumberedRequests(work, id);
        const request = (no: number): KvRequest => put(keyOf('tail', tries, no), `${tries}.${no}`);
        const followers = all.nodes.filter((node) => node !== leader);
        const { entries: before } = await leader.until('its status', () => true);
        for (const follower of followers) follower.process.signal('SIGSTOP');
        for (const no of numbers) raw.request(no, requests.begin(no, request(no)));
        // The tail must be durable, or the kill would lose part of it.
        const isDurable = ({ entries, journal }: AgentStatus): boolean =>
          entries.accepted >= before.accepted + TAIL_LENGTH && journal.unflushed === 0;
        const last = await leader.until(
          'a durable tail, or the loss of leadership',
          (status) => isDurable(status) || status.role !== 'leader',
        );
        // Killing the followers discards the messages in their socket buffers.
        await Promise.all(all.nodes.map((node) => node.kill()));
        raw.close();
        await all.start(followers);
        const client = all.client({ ...SHORT_TIMEOUTS, session: { id, no: 1 } });
        for (const no of numbers.slice(-RETRIED_EARLY)) {
          await requests.submitUntilAnswered(client, no, request(no));
        }
        // The remaining follower and the old leader form a quorum that recovers the tail.
        await (await all.leader(followers)).kill();
        await leader.start();
        for (const no of numbers) await requests.submitUntilAnswered(client, no, request(no));
        client.close();
        await all.start();
        if (isDurable(last)) twice.push(requests);
      }
      const log = await expectConsistent(all, work);
      for (const { id } of twice) {
        const executed = log.filter((one) => one.id === id && one.no === TAIL_LENGTH);
        expect(executed, `the last request of session ${id} in the log`).to.have.length.above(1);
      }
    },
  );

  itSlow(
    `row 57: each request number is executed once when ${CONTENDERS.length} clients share a session and the leader is killed, ${SHARED_SESSIONS} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      const numbers = Array.from({ length: CONTENDED_NUMBERS }, (_, i) => i + 1);
      const request = (round: number, no: number, name: string): KvRequest => {
        const key = keyOf('fight', round, no);
        return no % GROUP === 0 ? { op: 'get', key } : put(key, `${name} ${round}.${no}`);
      };
      for (let round = 0; round < SHARED_SESSIONS; round++) {
        await work.more(BETWEEN);
        const id = await abandonedSession(all);
        const requests = new NumberedRequests(work, id);
        let active = CONTENDERS.length;
        const contenders = CONTENDERS.map(async (name) => {
          const client = all.client({ ...SHORT_TIMEOUTS, session: { id, no: 1 } });
          for (const no of numbers) await requests.submit(client, no, request(round, no, name));
          client.close();
          active--;
        });
        const isMidst = (): true | undefined =>
          requests.answered > CONTENDED_NUMBERS / 3 || active === 0 ? true : undefined;
        await eventually('a third of the responses', isMidst, { timeout_ms: FAULTS_TIMEOUT_MS });
        const leader = await all.leader();
        await leader.kill();
        await Promise.all(contenders);
        await leader.start();
        // A final client obtains the existing responses and executes the remaining numbers.
        const last = all.client({ ...SHORT_TIMEOUTS, session: { id, no: 1 } });
        for (const no of numbers) await requests.submitUntilAnswered(last, no, request(round, no, 'last'));
        last.close();
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 57: old request numbers return their original responses after ${TAKEOVERS} session takeovers with leader kills`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all, { client: () => inquiring(all.client(SHORT_TIMEOUTS)) });
      const random = seededRandom(all);
      const taker = all.client(SHORT_TIMEOUTS);
      await work.more(BETWEEN);
      for (let taken = 0; taken < TAKEOVERS;) {
        const { answer, value } = recent(work, random);
        const { id, no } = answer;
        const other = encodeKvRequest(put('taken over', `${taken}: ${id}.${no}`));
        work.refused.push(other);
        const retry = (wanted: string): Promise<Answer | undefined> =>
          taker.askAgain({ id, no, value: wanted }).catch((error: unknown) => {
            if (error instanceof RequestError && error.code === REUSED && wanted === other) return undefined;
            // The original client has already taken the session back.
            expect(error).to.be.instanceOf(UnknownOutcomeError);
            return undefined;
          });
        expect(await retry(other), 'the response to another value').to.equal(undefined);
        const again = await retry(value);
        if (again === undefined) continue;
        expect(again).to.eql(answer);
        if (taken++ % BETWEEN > 0) continue;
        const leader = await all.leader();
        await leader.kill();
        await work.more(BETWEEN);
        await leader.start();
      }
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 58: ${STEPS} new, skipped, reused and expired request numbers get the specified outcome while leaders are killed`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      const random = seededRandom(all);
      await work.more(BETWEEN);
      const requests = new NumberedRequests(work, await abandonedSession(all));
      const remembered = new SessionModel();
      const client = all.client({ ...SHORT_TIMEOUTS, session: { id: requests.id, no: 1 } });
      let highest = 0;
      const request = (no: number, times: number): KvRequest => {
        const key = `numbers ${no % 40}`;
        return no % 3 === 0 ? { op: 'get', key } : put(key, `${no}, ${times}`);
      };
      const fresh = (): number => (highest += 1 + random.below(MAX_GAP));
      for (let i = 0; i < HEAD_START; i += BATCH) {
        const numbers = Array.from({ length: BATCH }, fresh);
        await Promise.all(numbers.map((no) => requests.submitUntilAnswered(client, no, request(no, 0))));
        for (const no of numbers) remembered.execute(no);
      }
      const seen = { fresh: 0, again: 0, gap: 0, expired: 0 };
      for (let step = 1; step <= STEPS; step++) {
        // Mostly numbers below the highest, both used and unused.
        const no = random.chance(0.2) ? fresh() : 1 + random.below(highest);
        const expected = remembered.classify(no, highest);
        // It would be evicted as soon as it is executed, so a retry could not get its response.
        if (expected === 'fleeting') continue;
        seen[expected]++;
        const dying = step % BETWEEN_DEATHS === 0 ? await all.leader() : undefined;
        const outcome = requests.settle(client, no, request(no, step));
        await dying?.kill();
        if (expected === 'expired') {
          expect(await outcome, `number ${no}`).to.eql({ code: EXPIRED });
          requests.expired(no);
        } else if (expected === 'again' && request(no, step).op === 'put') {
          expect(await outcome, `number ${no}, for another value`).to.eql({ code: REUSED });
        } else {
          expect(await outcome, `number ${no}`).to.have.property('answer');
          if (expected !== 'again') remembered.execute(no);
        }
        await dying?.start();
      }
      for (const [kind, count] of Object.entries(seen)) expect(count, kind).to.be.above(0);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 59: ${INTRUSIONS} requests with a foreign, abandoned or unknown session id are rejected and never executed`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      const random = seededRandom(all);
      await work.more(BETWEEN);
      const dead = new NumberedRequests(work, await abandonedSession(all));
      for (let i = 0; i < INTRUSIONS; i++) {
        if (i === INTRUSIONS / 2) await (await all.leader()).kill();
        const { answer } = recent(work, random);
        const unknown_id = 2 ** 50 + i;
        const id = random.pick([answer.id, dead.id, unknown_id]);
        // Both used numbers and numbers that the owner has yet to use.
        const no = Math.max(0, answer.no + random.below(5) - 2);
        const value = encodeKvRequest(put('intruded', `${i}: ${id}.${no}`));
        work.refused.push(value);
        const hello = random.chance(0.7);
        const response = await responseTo(all, { type: 7, request: { id, no, value } }, hello);
        expect(errorCode(response), JSON.stringify(response)).to.equal(
          hello ? 'foreign-id' : 'not-connected',
        );
        const greeted = await responseTo(all, { type: 11, request: { id: unknown_id } }, hello);
        expect(errorCode(greeted), JSON.stringify(greeted)).to.equal('no-such-session');
      }
      await all.start();
      // The owner can still resume its session.
      const back = all.client({ ...SHORT_TIMEOUTS, session: { id: dead.id, no: 1 } });
      await dead.submitUntilAnswered(back, 1, put('back again', 'once'));
      const log = await expectConsistent(all, work);
      expect([...executedIn(log).values()].filter(({ value }) => value.includes('intruded'))).to.eql([]);
    },
  );
});
