import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { MessageType, type Message } from '../../core/types/message.js';
import { Alarm } from '../harness/alarm.js';
import { makeFolder, removeFolder } from '../harness/folder.js';
import { pause } from '../harness/inbox.js';
import { freePorts } from '../harness/ports.js';
import { LOOPBACK } from '../harness/server.js';
import { fill, START_MS, Subject } from '../harness/subject.js';
import { Talk } from '../harness/talk.js';
import { Broken, Untold } from '../common/check.js';
import { Transcript } from '../common/transcript.js';
import { of } from '../common/wire.js';
import { Peer } from './peer.js';
import { Application, Client, Connection } from './clients.js';
import { Voter } from './voter.js';

export interface AgentOptions {
  readonly command: readonly string[];
  /** Run once before the first start, to make the data directory. */
  readonly init: readonly string[];
  readonly patience_ms: number;
}

/** How often a port is tried that nobody listens on yet. */
const CONNECT_AGAIN_MS = 20;

/** Rounds for a check, in rising order; each is above all that were used before. */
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

/** More than any check needs. */
const ENTRIES_PER_CHECK = 4;

/** Agents, clients and an application that are played towards one agent under test. */
export class AgentHarness {
  readonly alarm = new Alarm();
  readonly patience_ms: number;
  readonly transcript = new Transcript();
  readonly #options: AgentOptions;
  readonly #connections: Connection[] = [];
  /** What the agent has proposed at each entry and round: one decree, however often it is said. */
  readonly #proposed = new Map<string, string>();
  peers: readonly Peer[] = [];
  port = 0;
  #folder: string | undefined;
  #subject: Subject | undefined;
  /** Whether it is to end: else that is a fault, whatever is looked at. */
  may_end = false;
  /** What is put in front of the agent's command, given its folder. */
  under: (folder: string) => readonly string[] = () => [];

  /** Takes the harness back for another check, if nothing in it is spoilt. */
  keep: ((harness: AgentHarness) => void) | undefined;
  /** The first entry of which no check has said anything. */
  entry = 0;
  /** Far above those at which the agent may stand itself meanwhile. */
  rounds: Rounds = roundsFrom(0);

  constructor(options: AgentOptions) {
    this.#options = options;
    this.patience_ms = options.patience_ms;
  }

  /** A cluster of so many agents, of which the second is under test, and starts, if it doesn't run yet. */
  async start(agents = 3): Promise<readonly Peer[]> {
    if (this.#subject !== undefined) return this.peers;
    const [first = 0, own = 0, ...rest] = await freePorts(agents);
    this.port = own;
    const ports = [first, ...rest];
    const watch = (message: Message): void => this.#watch(message);
    this.peers = await Promise.all(
      ports.map((port) => Peer.open(port, own, this.transcript, this.alarm, watch)),
    );
    this.#folder = makeFolder();
    if (this.#options.init.length > 0) {
      const init = this.#run(this.#options.init);
      await init.ended;
      if (init.exit !== 'ends with 0') throw new Untold(`--init failed: it ${init.exit ?? 'goes on'}`);
    }
    await this.#begin();
    return this.peers;
  }

  /** Starts the agent, and waits until somebody listens on its port: from then on its time counts. */
  async #begin(): Promise<void> {
    const subject = this.#run([...this.under(this.folder), ...this.#options.command]);
    this.#subject = subject;
    this.may_end = false;
    void subject.ended.then(() => {
      if (!this.may_end)
        this.alarm.raise(new Broken(`it ${subject.exit ?? 'ends'}, and nobody has told it to end`));
    });
    (await this.#connect()).destroy();
  }

  #run(command: readonly string[]): Subject {
    const self = `${LOOPBACK}:${this.port}`;
    const peers = this.peers.map(({ port }) => `${LOOPBACK}:${port}`).join(',');
    const dir = this.#folder ?? '';
    return new Subject(
      fill(command, { self, peers, dir }),
      { PAXOS_SELF: self, PAXOS_PEERS: peers, PAXOS_DIR: dir },
      this.transcript,
    );
  }

  get folder(): string {
    return this.#folder ?? '';
  }

  get subject(): Subject | undefined {
    return this.#subject;
  }

  /** Kills it, as a crash would, and starts it again on the same data. */
  async crash(): Promise<void> {
    this.transcript.note('the agent is killed, and started again');
    this.may_end = true;
    this.#subject?.kill();
    await this.#subject?.ended;
    for (const peer of this.peers) peer.heard.clear();
    await this.#begin();
  }

  /** Connects to the agent's client port as soon as it listens. */
  async #connect(): Promise<Socket> {
    const end_ms = performance.now() + START_MS + this.patience_ms;
    for (;;) {
      const socket = connect({ port: this.port, host: LOOPBACK, allowHalfOpen: true });
      try {
        await once(socket, 'connect');
        return socket;
      } catch {
        socket.destroy();
        const exit = this.#subject?.exit;
        if (exit !== undefined) throw new Broken(`it ${exit}`, 'Overview');
        if (performance.now() > end_ms)
          throw new Broken(`nobody listens on its TCP port ${this.port}`, 'Overview');
        await pause(CONNECT_AGAIN_MS);
      }
    }
  }

  /** Somebody who speaks to the agent over TCP. */
  async connect(name = 'client'): Promise<Connection> {
    const socket = await this.#connect();
    socket.on('end', () => socket.end());
    const connected = ({ heard }: Connection): Talk =>
      new Talk(socket, this.transcript, name, 'agent', {
        onMessage: (message) => heard.put(message),
        onBroken: (broken) => this.alarm.raise(broken),
        onEnd: () => heard.put(undefined),
      });
    const connection = new Connection(connected, this.patience_ms);
    this.#connections.push(connection);
    return connection;
  }

  /** A client that the agent has taken, as a new one or in a session that there is. */
  async client(session = 0): Promise<Client> {
    const end_ms = performance.now() + this.patience_ms;
    while (performance.now() < end_ms) {
      const connection = await this.connect();
      connection.say({ type: MessageType.ClientConnectRequest, request: { id: session } });
      const isAnswer = (message: Message): message is Message => message.type !== MessageType.Empty;
      const said = await connection.hear(isAnswer);
      if (said?.type === MessageType.ClientConn)
        return new Client(connection, said.request.id, said.request.no);
      connection.talk.drop();
      await pause(CONNECT_AGAIN_MS);
    }
    throw new Broken(`a client is not answered with ClientConn for ${this.patience_ms} ms`, 'Connecting');
  }

  /** An application, as soon as it is the one that is asked: it has been given what `client` has logged before. */
  async application(client: Client): Promise<Application> {
    await client.answered('before');
    const connection = await this.connect('app');
    connection.say({ type: MessageType.ClientConnectRequest }, { type: MessageType.ClientApp });
    const app = new Application(connection);
    const given = await app.given('before');
    if (given === undefined)
      throw new Broken(
        'a connection that sends ClientApp is not given what was logged',
        'Application protocol',
      );
    app.answer(given, 'before');
    return app;
  }

  /** Has a client want something, whatever comes of it: the base text has agents stand only then. */
  wish(): void {
    const ask = async (): Promise<void> => {
      const connection = await this.connect();
      connection.say({ type: MessageType.ClientConnectRequest });
      const welcome = await connection.hear(of(MessageType.ClientConn));
      const { id = 0, no = 0 } = welcome?.request ?? {};
      connection.say({ type: MessageType.ClientRequest, request: { id, no, value: 'wished' } });
    };
    // A check that is over doesn't wait for it.
    ask().catch(() => undefined);
  }

  /** Has the agent lead, among peers that vote as they should; resolves with a client of it. */
  async lead(agents = 3): Promise<Client> {
    if (this.#subject === undefined) {
      for (const peer of await this.start(agents)) peer.habits = new Voter();
      this.wish();
    }
    return this.client();
  }

  /** Notes the agent's proposals, which must be what they were. */
  #watch(message: Message): void {
    if (message.type !== MessageType.AcceptRequest) return;
    const { entry, round, request, value } = message;
    const place = `entry ${entry} in round ${round}`;
    const decree = JSON.stringify([request.id, request.no, request.noset, value]);
    const before = this.#proposed.get(place) ?? decree;
    this.#proposed.set(place, before);
    if (before === decree) return;
    const why = `it proposes a second decree at ${place}: ${decree} after ${before}`;
    throw new Broken(why, 'Start of a term');
  }

  async close(isSpoilt: boolean): Promise<void> {
    for (const { talk } of this.#connections.splice(0)) talk.drop();
    if (isSpoilt || this.keep === undefined) return this.end();
    for (const peer of this.peers) {
      peer.abdicate();
      peer.heard.clear();
    }
    this.entry += ENTRIES_PER_CHECK;
    this.rounds = roundsFrom(this.rounds.highest);
    this.transcript.clear();
    this.alarm.clear();
    this.keep(this);
  }

  async end(): Promise<void> {
    this.may_end = true;
    this.#subject?.kill();
    await this.#subject?.ended;
    await Promise.all(this.peers.map((peer) => peer.close()));
    if (this.#folder !== undefined) removeFolder(this.#folder);
  }
}
