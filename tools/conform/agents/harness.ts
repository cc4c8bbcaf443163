import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { MessageType, type Message } from '../../../src/core/types/message.js';
import { ViolationMonitor } from '../harness/violation-monitor.js';
import { makeDirectory, removeDirectory } from '../harness/directory.js';
import { pause } from '../harness/inbox.js';
import { freePorts, LOOPBACK } from '../harness/ports.js';
import { fill, START_MS, Subject } from '../harness/subject.js';
import { TestConnection } from '../harness/test-connection.js';
import { Violation, Inconclusive } from '../common/check.js';
import { Transcript } from '../common/transcript.js';
import { of } from '../common/wire.js';
import { Peer } from './peer.js';
import { Application, Client, Connection } from './clients.js';
import { Voter } from './voter.js';

export interface AgentOptions {
  readonly command: readonly string[];
  /** Runs once before the first start, to create the data directory. */
  readonly init: readonly string[];
  readonly timeout_ms: number;
}

/** Retry interval for connecting to a port that is not listening yet. */
const CONNECT_RETRY_MS = 20;

/** Rounds for one check, in increasing order and above all rounds used before. */
export interface Rounds {
  readonly low: number;
  readonly middle: number;
  readonly high: number;
  readonly highest: number;
}

const ROUNDS_APART = 1_000;

function roundsFrom(above: number): Rounds {
  const [low = 0, middle = 0, high = 0, highest = 0] = [1, 2, 3, 4].map((n) => above + n * ROUNDS_APART);
  return { low, middle, high, highest };
}

/** More entries than any check uses. */
const ENTRIES_PER_CHECK = 4;

/** Simulates peers, clients and an application for one agent under test. */
export class AgentHarness {
  readonly violations = new ViolationMonitor();
  readonly timeout_ms: number;
  readonly transcript = new Transcript();
  readonly #options: AgentOptions;
  readonly #connections: Connection[] = [];
  /** The decree that the agent proposed at each entry and round. Retransmissions must match it. */
  readonly #proposed = new Map<string, string>();
  peers: readonly Peer[] = [];
  port = 0;
  #directory: string | undefined;
  #subject: Subject | undefined;
  /** Whether an exit is expected. An unexpected exit fails any check. */
  may_end = false;
  /** Returns a prefix for the agent's command, such as strace, given its data directory. */
  under: (directory: string) => readonly string[] = () => [];

  /** Returns a clean harness to the pool for another check. */
  keep: ((harness: AgentHarness) => void) | undefined;
  /** The first entry that no check has used. */
  entry = 0;
  /** Far above the rounds in which the agent may campaign in the meantime. */
  rounds: Rounds = roundsFrom(0);

  constructor(options: AgentOptions) {
    this.#options = options;
    this.timeout_ms = options.timeout_ms;
  }

  /**
   * Starts a cluster of `agents` members unless it is already running. The second member is the agent under
   * test.
   */
  async start(agents = 3): Promise<readonly Peer[]> {
    if (this.#subject !== undefined) return this.peers;
    const [first = 0, own = 0, ...rest] = await freePorts(agents);
    this.port = own;
    const ports = [first, ...rest];
    const watch = (message: Message): void => this.#watch(message);
    this.peers = await Promise.all(
      ports.map((port) => Peer.open(port, own, this.transcript, this.violations, watch)),
    );
    this.#directory = makeDirectory();
    if (this.#options.init.length > 0) {
      const init = this.#run(this.#options.init);
      await init.ended;
      if (init.exit !== 'exited with 0') {
        throw new Inconclusive(`--init failed: the command ${init.exit ?? 'is still running'}`);
      }
    }
    await this.#begin();
    return this.peers;
  }

  /** Starts the agent and waits until its port accepts connections. Timeouts count from then on. */
  async #begin(): Promise<void> {
    const subject = this.#run([...this.under(this.directory), ...this.#options.command]);
    this.#subject = subject;
    this.may_end = false;
    void subject.ended.then(() => {
      if (!this.may_end) {
        this.violations.raise(new Violation(`the agent ${subject.exit ?? 'exited'} unexpectedly`));
      }
    });
    (await this.#connect()).destroy();
  }

  #run(command: readonly string[]): Subject {
    const self = `${LOOPBACK}:${this.port}`;
    const peers = this.peers.map(({ port }) => `${LOOPBACK}:${port}`).join(',');
    const dir = this.#directory ?? '';
    return new Subject(
      fill(command, { self, peers, dir }),
      { PAXOS_SELF: self, PAXOS_PEERS: peers, PAXOS_DIR: dir },
      this.transcript,
    );
  }

  get directory(): string {
    return this.#directory ?? '';
  }

  get subject(): Subject | undefined {
    return this.#subject;
  }

  /** Kills the agent to simulate a crash, and restarts it with the same data directory. */
  async crash(): Promise<void> {
    this.transcript.note('killing and restarting the agent');
    this.may_end = true;
    this.#subject?.kill();
    await this.#subject?.ended;
    for (const peer of this.peers) peer.inbox.clear();
    await this.#begin();
  }

  /** Connects to the agent's client port as soon as it listens. */
  async #connect(): Promise<Socket> {
    const end_ms = performance.now() + START_MS + this.timeout_ms;
    for (;;) {
      const socket = connect({ port: this.port, host: LOOPBACK, allowHalfOpen: true });
      try {
        await once(socket, 'connect');
        return socket;
      } catch {
        socket.destroy();
        const exit = this.#subject?.exit;
        if (exit !== undefined) throw new Violation(`the agent ${exit}`, 'Overview');
        if (performance.now() > end_ms) {
          throw new Violation(`the agent is not listening on TCP port ${this.port}`, 'Overview');
        }
        await pause(CONNECT_RETRY_MS);
      }
    }
  }

  /** Opens a TCP connection to the agent. */
  async connect(name = 'client'): Promise<Connection> {
    const socket = await this.#connect();
    socket.on('end', () => socket.end());
    const connected = ({ inbox }: Connection): TestConnection =>
      new TestConnection(socket, this.transcript, name, 'agent', {
        onMessage: (message) => inbox.put(message),
        onViolation: (broken) => this.violations.raise(broken),
        onEnd: () => inbox.put(undefined),
      });
    const connection = new Connection(connected, this.timeout_ms);
    this.#connections.push(connection);
    return connection;
  }

  /** Connects as an application. The agent is not reused, because it may wait for that application from now on. */
  async connectApp(): Promise<Connection> {
    this.keep = undefined;
    const connection = await this.connect('app');
    connection.send({ type: MessageType.ClientConnectRequest }, { type: MessageType.ClientApp });
    return connection;
  }

  /** Returns a client with a new session, or with `session` resumed. */
  async client(session = 0): Promise<Client> {
    const end_ms = performance.now() + this.timeout_ms;
    while (performance.now() < end_ms) {
      const connection = await this.connect();
      connection.send({ type: MessageType.ClientConnectRequest, request: { id: session } });
      const isAnswer = (message: Message): message is Message => message.type !== MessageType.Empty;
      const reply = await connection.receive(isAnswer);
      if (reply?.type === MessageType.ClientConn) {
        return new Client(connection, reply.request.id, reply.request.no);
      }
      connection.channel.drop();
      await pause(CONNECT_RETRY_MS);
    }
    throw new Violation(`a client received no ClientConn within ${this.timeout_ms} ms`, 'Connecting');
  }

  /**
   * Connects an application and waits until it has received an earlier request from `client`, which shows
   * that it is active.
   */
  async application(client: Client): Promise<Application> {
    await client.expectResponse('before');
    const app = new Application(await this.connectApp());
    const delivered = await app.delivered('before');
    if (delivered === undefined) {
      throw new Violation(
        'a connection that sent ClientApp did not receive the logged values',
        'Application protocol',
      );
    }
    app.answer(delivered, 'before');
    return app;
  }

  /**
   * Submits a request and ignores the result. Agents of the original specification start an election only on
   * demand.
   */
  triggerElection(): void {
    const sendRequest = async (): Promise<void> => {
      const connection = await this.connect();
      connection.send({ type: MessageType.ClientConnectRequest });
      const welcome = await connection.receive(of(MessageType.ClientConn));
      const { id = 0, no = 0 } = welcome?.request ?? {};
      connection.send({ type: MessageType.ClientRequest, request: { id, no, value: 'wished' } });
    };
    // The check may finish first.
    sendRequest().catch(() => undefined);
  }

  /** Makes the agent the leader of correctly voting peers, and returns a client connected to it. */
  async lead(agents = 3): Promise<Client> {
    if (this.#subject === undefined) {
      for (const peer of await this.start(agents)) peer.behaviour = new Voter();
      this.triggerElection();
    }
    return this.client();
  }

  /** Records the agent's proposals and rejects a second decree for the same entry and round. */
  #watch(message: Message): void {
    if (message.type !== MessageType.AcceptRequest) return;
    const { entry, round, request, value } = message;
    const position = `entry ${entry} in round ${round}`;
    const decree = JSON.stringify([request.id, request.no, request.noset, value]);
    const before = this.#proposed.get(position) ?? decree;
    this.#proposed.set(position, before);
    if (before === decree) return;
    const why = `the agent proposed a second decree at ${position}: ${decree} after ${before}`;
    throw new Violation(why, 'Start of a term');
  }

  async close(is_dirty: boolean): Promise<void> {
    for (const { channel } of this.#connections.splice(0)) channel.drop();
    if (is_dirty || this.keep === undefined) return this.end();
    for (const peer of this.peers) {
      peer.stepDown();
      peer.inbox.clear();
    }
    this.entry += ENTRIES_PER_CHECK;
    this.rounds = roundsFrom(this.rounds.highest);
    this.transcript.clear();
    this.violations.clear();
    this.keep(this);
  }

  async end(): Promise<void> {
    this.may_end = true;
    this.#subject?.kill();
    await this.#subject?.ended;
    await Promise.all(this.peers.map((peer) => peer.close()));
    if (this.#directory !== undefined) removeDirectory(this.#directory);
  }
}
