import { join } from 'node:path';
import type { BenchCluster } from '../cluster.js';
import type { Context } from '../context.js';
import type { BenchNode } from '../node.js';
import { startPeer, type System } from '../peer/peer.js';
import { preparePeer } from '../peer/peers.js';
import { TurnGenerator, type Load, type Protocol } from '../peer/turns.js';
import { BenchError, pause } from '../wait.js';
import type { Comparison, Contender } from './comparison.js';
import { buildLanguages } from './languages.js';

/** A group of comparisons that `--interface` can select. It may start processes, which end with its iteration. */
export type Group = (stage: Stage) => Iterable<Comparison> | AsyncIterable<Comparison>;

/** Where and how a generator sends its load. */
export interface Target {
  readonly protocol: Protocol;
  readonly address: string;
  readonly credentials?: string | undefined;
}

/** A load, without its value. */
export type Shape = Omit<Load, 'value' | 'value_bytes' | 'credentials'>;

/** The addresses of a running cluster. */
export interface Addresses {
  readonly leader: string;
  readonly follower: string;
}

export interface Running {
  readonly tcp: Addresses;
  readonly http: Addresses;
  readonly credentials: string | undefined;
}

/** Followers apply the last writes after the responses, which must not slow the next turn. */
const SETTLE_MS = 30;

/** Returns a contender that is a turn of this generator. */
export function loading(generator: TurnGenerator, target: Target, shape: Shape): Contender {
  const { protocol, address, credentials } = target;
  return async (value, ms) => {
    const load = { ...shape, value, value_bytes: value.length, credentials };
    const output = await generator.attempt({ protocol, addresses: [address] }, load, ms);
    if (output.error !== undefined) throw new BenchError(`${protocol} at ${address}: ${output.error}`);
    await pause(SETTLE_MS);
    return output;
  };
}

export async function runningOf(cluster: BenchCluster): Promise<Running> {
  const { leader, followers } = await cluster.roles();
  const by = (pick: (node: BenchNode) => string): Addresses => ({
    leader: pick(leader),
    follower: pick(followers[0] ?? leader),
  });
  return {
    tcp: by(({ name }) => name),
    http: by(({ http }) => http),
    credentials: cluster.key?.operator_path,
  };
}

/** The systems that all groups share: paxosd without and with a key, etcd, and the load generator in Go. */
export class Stage implements AsyncDisposable {
  #languages: ReturnType<typeof buildLanguages> | undefined;

  private constructor(
    readonly context: Context,
    readonly directory: string,
    readonly generator: TurnGenerator,
    readonly plain: Running,
    readonly keyed: Running,
    readonly etcd: Addresses,
    private readonly started: AsyncDisposableStack,
  ) {}

  static async start(context: Context, directory: string): Promise<Stage> {
    await using started = new AsyncDisposableStack();
    const generator = started.adopt(await TurnGenerator.start(directory), (one) => one.stop());
    const peer = await startPeer(await preparePeer('etcd', directory), join(directory, 'etcd-data'));
    started.defer(() => peer.stop());
    // etcd executes each write on every node, so paxosd does too.
    const runs = (): string[] => ['--app', 'kvapp', '--app-on', 'all', '--http-requests'];
    const startOwn = async (has_key: boolean): Promise<Running> =>
      runningOf(started.adopt(await context.freshCluster(3, { runs, has_key }), (one) => one.remove()));
    const plain = await startOwn(false);
    const keyed = await startOwn(true);
    const etcd = await addressesOf(peer, generator);
    return new Stage(context, directory, generator, plain, keyed, etcd, started.move());
  }

  /** Lets the nodes compile their common paths, which takes longer than the warm-up of a row. */
  async warmUp(ms: number): Promise<void> {
    for (const { http, credentials } of [this.plain, this.keyed]) {
      for (const [, shape] of writesAndReads(48)) {
        await this.load({ protocol: 'paxosd-http', address: http.leader, credentials }, shape)(
          'value',
          ms / 2,
        );
      }
    }
  }

  /** Builds the programs on first use. */
  languages(): ReturnType<typeof buildLanguages> {
    this.#languages ??= buildLanguages(this.directory);
    return this.#languages;
  }

  /** A turn of the load generator in Go. */
  load(target: Target, shape: Shape): Contender {
    return loading(this.generator, target, shape);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.started.disposeAsync();
  }
}

async function addressesOf(etcd: System, generator: TurnGenerator): Promise<Addresses> {
  const { leader } = await generator.turn(
    etcd,
    { clients: 1, in_flight: 1, value_bytes: 1, reads: false },
    0,
  );
  return { leader, follower: etcd.addresses.find((address) => address !== leader) ?? leader };
}

/** The shape as a write and as a read, each with its description. */
export function writesAndReads(clients: number, in_flight = 1): [load: string, shape: Shape][] {
  return [false, true].map((reads) => [
    `${reads ? 'read' : 'write'}, ${clients} × ${in_flight}`,
    { clients, in_flight, reads },
  ]);
}

/** One writer, and 20 clients that watch its key. */
export const WATCHES: Shape = { clients: 1, in_flight: 1, reads: false, watchers: 20 };
export const WATCHES_TEXT = 'events, 20 watches';
