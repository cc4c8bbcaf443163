import { createServer, connect, type Server, type Socket } from 'node:net';
import type { Address } from '../../core/types/address.js';
import { listenError } from '../../net/common/listen-error.js';

/** Between two tries to reach the program, which may still be starting. */
const RETRY_MS = 20;

/** Between two tries of different clients. */
export const MIN_PAUSE_MS = 10;

/** A machine that is off, or cut off, says nothing to who wants to connect. The next try has twice the time. */
const FIRST_DIAL_MS = 200;
const MAX_DIAL_MS = 3_000;

/** A client waits for so long until the program can be reached: a takeover, and a slow start. */
const TIMEOUT_MS = 30_000;

/** After that the system asks a silent client whether it is still there: the program can't, as its connections end here. */
const KEEP_ALIVE_MS = 30_000;

const OPTIONS = {
  ...{ allowHalfOpen: true, noDelay: true },
  ...{ keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
} as const;

/** Where connections lead for now; undefined: nobody can say yet. */
export type Upstream =
  /** To the program here. What it says is held back. */
  | { readonly type: 'here'; readonly epoch: number }
  /** To the member that runs it, which holds back what has to wait. */
  | { readonly type: 'there'; readonly epoch: number; readonly address: Address };

/** Where a connection leads. */
interface Lead {
  readonly upstream: Upstream;
  readonly program: Socket;
}

/** What is known of the place to which connections lead in an epoch. */
interface Door {
  readonly epoch: number;
  /** Whether the last one who tried has got through. */
  is_open: boolean;
  /** If not: when somebody may try again, and how long that may take. */
  next_ms: number;
  timeout_ms: number;
}

function newDoor(epoch: number): Door {
  return { epoch, is_open: false, next_ms: 0, timeout_ms: FIRST_DIAL_MS };
}

export interface ProxyOptions {
  readonly listen: Address;
  /** Where the program listens on this machine. */
  readonly port: number;
  readonly upstream: () => Upstream | undefined;
  /** Whether it is the program that listens at `port`. */
  readonly isProgram: () => boolean;
  /** Bytes of the program were read, or the end of what it says: `leave` hands them on to the client. */
  readonly onOutput: (bytes: number, leave: () => void) => void;
}

/**
 * Where clients of a kept program come in. Connections are passed on one to one, whatever is spoken over them. What the program says
 * waits until somebody lets it go.
 */
export class ProxyServer {
  readonly #options: ProxyOptions;
  readonly #server: Server;
  /** Connections, each with the one that it leads to as soon as there is one. */
  readonly #pairs = new Map<Socket, Lead | undefined>();
  #is_paused = false;
  #door = newDoor(0);
  /** The latest epoch to which connections have led. */
  #epoch = 0;

  private constructor(options: ProxyOptions) {
    this.#options = options;
    // Until it is known where a connection leads, its bytes wait in the system.
    this.#server = createServer({ ...OPTIONS, pauseOnConnect: true }, (client) => void this.#serve(client));
  }

  /** Rejects with a ListenError if it can't listen there. */
  static async open(options: ProxyOptions): Promise<ProxyServer> {
    const front = new ProxyServer(options);
    const { address, port } = options.listen;
    await new Promise<void>((resolve, reject) => {
      // Listened to for ever: later it says that a connection was refused, for want of descriptors.
      front.#server.on('error', (error) => reject(listenError(error, 'TCP', options.listen)));
      front.#server.listen({ host: address, port: Number(port) }, resolve);
    });
    return front;
  }

  /** Nobody hears any more what was said before: all connections to the program break off. */
  cut(): void {
    for (const [client, lead] of this.#pairs) if (lead !== undefined) client.resetAndDestroy();
  }

  /** Breaks off connections to where the program doesn't run any more: a machine that is off never does so itself. */
  leaveEarlier(): void {
    const { epoch = 0 } = this.#options.upstream() ?? {};
    if (epoch <= this.#epoch) return;
    this.#epoch = epoch;
    for (const [client, lead] of this.#pairs)
      if (lead !== undefined && lead.upstream.epoch < epoch) client.resetAndDestroy();
  }

  /** Reads nothing more from the program until `resume`. */
  pause(): void {
    this.#is_paused = true;
    for (const lead of this.#pairs.values()) lead?.program.pause();
  }

  resume(): void {
    this.#is_paused = false;
    // What a slow client hasn't taken yet must not fill the memory.
    for (const [client, lead] of this.#pairs) if (!client.writableNeedDrain) lead?.program.resume();
  }

  close(): void {
    this.#server.close();
    for (const client of this.#pairs.keys()) client.destroy();
  }

  async #serve(client: Socket): Promise<void> {
    this.#pairs.set(client, undefined);
    client.on('error', () => client.destroy());
    client.on('close', () => {
      this.#pairs.get(client)?.program.destroy();
      this.#pairs.delete(client);
    });
    const found = await this.#find(client);
    if (found === undefined) {
      client.destroy();
      return;
    }
    const { upstream, program } = found;
    this.#pairs.set(client, found);
    program.on('error', () => program.destroy());
    client.pipe(program);
    if (upstream.type === 'here') {
      this.#holdBack(program, client);
      return;
    }
    program.pipe(client);
    // If it was broken off, half an answer must not look like a whole one.
    program.on('close', (has_failed) => {
      if (has_failed) client.resetAndDestroy();
      else client.destroySoon();
    });
  }

  /** The connection that this one leads to, as soon as somebody takes it. */
  async #find(client: Socket): Promise<Lead | undefined> {
    const until_ms = performance.now() + TIMEOUT_MS;
    const isThere = (): boolean => !client.destroyed;
    while (isThere() && performance.now() < until_ms) {
      const upstream = this.#options.upstream();
      const program = upstream && (await this.#reach(upstream));
      if (upstream !== undefined && program !== undefined && isThere()) return { upstream, program };
      program?.destroy();
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    return undefined;
  }

  /**
   * Undefined: nobody is there yet, as far as is known. Until somebody is, one client tries for all: after a takeover thousands may wait, and would
   * leave the node no time for anything else.
   */
  async #reach(upstream: Upstream): Promise<Socket | undefined> {
    if (this.#door.epoch !== upstream.epoch) this.#door = newDoor(upstream.epoch);
    const door = this.#door;
    if (!door.is_open && performance.now() < door.next_ms) return undefined;
    door.next_ms = Infinity;
    const program = await dial(this.#addressOf(upstream), door.timeout_ms);
    door.is_open = program !== undefined && this.#isStill(upstream);
    if (door.is_open) return program;
    program?.destroy();
    door.next_ms = performance.now() + MIN_PAUSE_MS;
    door.timeout_ms = Math.min(2 * door.timeout_ms, MAX_DIAL_MS);
    return undefined;
  }

  /** The program may have ended while somebody connected to it, and another one may listen in its place. */
  #isStill({ type, epoch }: Upstream): boolean {
    const now = this.#options.upstream();
    return now?.type === type && now.epoch === epoch && (type === 'there' || this.#options.isProgram());
  }

  #addressOf(upstream: Upstream): Address {
    return upstream.type === 'there'
      ? upstream.address
      : { address: '127.0.0.1', port: String(this.#options.port) };
  }

  #holdBack(program: Socket, client: Socket): void {
    const { onOutput } = this.#options;
    client.on('drain', () => this.#is_paused || program.resume());
    program.on('data', (bytes: Buffer) =>
      onOutput(bytes.length, () => {
        if (!client.destroyed && !client.write(bytes)) program.pause();
      }),
    );
    let has_left = false;
    program.on('end', () =>
      onOutput(0, () => {
        has_left = true;
        client.end();
        if (program.destroyed) client.destroySoon();
      }),
    );
    // Behind its end a connection tells nothing that would have to wait.
    program.on('close', () => {
      if (has_left) client.destroySoon();
      else if (!program.readableEnded) onOutput(0, () => client.destroySoon());
    });
    if (this.#is_paused) program.pause();
  }
}

/** Undefined if nobody listens there, or nobody says so in time. */
function dial({ address, port }: Address, timeout_ms = FIRST_DIAL_MS): Promise<Socket | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: Number(port), ...OPTIONS });
    const timer = setTimeout(() => end(undefined), timeout_ms);
    const end = (found: Socket | undefined): void => {
      clearTimeout(timer);
      if (found === undefined) socket.destroy();
      resolve(found);
    };
    socket.once('connect', () => end(socket));
    socket.once('error', () => end(undefined));
  });
}

/** Whether somebody listens at this port of this machine. */
export async function isTaken(port: number): Promise<boolean> {
  const socket = await dial({ address: '127.0.0.1', port: String(port) });
  socket?.destroy();
  return socket !== undefined;
}
