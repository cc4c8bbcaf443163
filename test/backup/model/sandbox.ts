/** The globals and modules through which the code under test reaches time, randomness, processes and the network. */
import crypto from 'node:crypto';
import { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net';
import os from 'node:os';
import { compileFunction } from 'node:vm';
import type { Address } from '../../../src/core/types/address.js';
import { writeMember, type Member } from '../../../src/core/types/membership.js';
import type { SeededRandom } from '../../support/random.js';
import type { Bucket } from './bucket.js';
import { Process, type Scheduler, type Timer } from './scheduler.js';
import { SYNCHRONOUS_MODULES } from './synchronous-io.js';

const UPLOADER_START_MS = 200;

/** The simulation to which the sandbox is connected. */
export interface Host {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly bucket: Bucket;
  /** The member list of the node that runs at an address, if there is one. */
  membersAt(address: Address): readonly Member[] | undefined;
  /** Receives the output of commands. */
  trace(line: string): void;
}

/** A timer with the methods of `NodeJS.Timeout` that paxosd uses. */
class Timeout {
  #timer: Timer | undefined;

  constructor(
    private readonly scheduler: Scheduler,
    private readonly callback: () => void,
    private readonly delay_ms: number,
    private readonly repeats: boolean,
    private readonly process = scheduler.current,
  ) {
    this.refresh();
  }

  refresh(): this {
    this.close();
    this.#timer = this.scheduler.after(this.delay_ms, this.process, () => {
      this.#timer = undefined;
      if (this.repeats) this.refresh();
      this.callback();
    });
    return this;
  }

  close(): void {
    if (this.#timer !== undefined) this.scheduler.cancel(this.#timer);
  }

  unref(): this {
    return this;
  }
}

function refuse(): never {
  throw new Error('the code under test must not open a socket or start a process');
}

export class Sandbox {
  host!: Host;
  /** Runs the uploader's main module with this `process` object. */
  runUploader: (process: EventEmitter) => void = refuse;

  /** Evaluates a CommonJS bundle and returns its exports. */
  evaluate(code: string): unknown {
    const modules: Record<string, unknown> = { ...SYNCHRONOUS_MODULES, ...this.#modules() };
    const load = createRequire(import.meta.url);
    const require = (name: string): unknown => modules[name] ?? load(name);
    const module = { exports: {} };
    const globals = { ...this.#globals(), require, module };
    const run = compileFunction(code, Object.keys(globals), { filename: 'subject.js' });
    Reflect.apply(run, undefined, Object.values(globals));
    return module.exports;
  }

  #timeout(callback: () => void, delay_ms = 0, repeats = false): Timeout {
    return new Timeout(this.host.scheduler, callback, delay_ms, repeats);
  }

  #globals(): object {
    const now = (): number => this.host.scheduler.wall_ms;
    const clear = (timeout?: Timeout): void => timeout?.close();
    const env = { PAXOSD_S3_ACCESS_KEY_ID: 'model', PAXOSD_S3_SECRET_ACCESS_KEY: 'model' };
    const { platform, arch, versions, execPath } = process;
    const fields = { platform, arch, versions, execPath, env, argv: [], execArgv: [], pid: 1 };
    const random = (): number => this.host.random.next();
    return {
      process: Object.assign(new EventEmitter(), fields, { on: () => undefined }),
      Date: new Proxy(Date, {
        get: (target, name): unknown => (name === 'now' ? now : Reflect.get(target, name)),
        construct: (target, args) => Reflect.construct(target, args.length === 0 ? [now()] : args) as Date,
      }),
      Math: Object.create(Math, { random: { value: random } }) as object,
      performance: { timeOrigin: 0, now: () => this.host.scheduler.now_ms },
      setTimeout: (callback: () => void, delay_ms: number) => this.#timeout(callback, delay_ms),
      setInterval: (callback: () => void, delay_ms: number) => this.#timeout(callback, delay_ms, true),
      setImmediate: (callback: () => void) => this.#timeout(callback),
      clearTimeout: clear,
      clearInterval: clear,
      clearImmediate: clear,
      fetch: refuse,
    };
  }

  #modules(): object {
    const sleep = (
      delay_ms = 0,
      value?: unknown,
      { signal }: { signal?: AbortSignal } = {},
    ): Promise<unknown> =>
      new Promise((resolve, reject) => {
        signal?.throwIfAborted();
        const onAbort = (): void => reject(signal?.reason as Error);
        signal?.addEventListener('abort', onAbort);
        this.#timeout(() => {
          signal?.removeEventListener('abort', onAbort);
          resolve(value);
        }, delay_ms);
      });
    return {
      'node:timers/promises': { setTimeout: sleep, setImmediate: sleep },
      'node:crypto': {
        ...crypto,
        randomBytes: (length: number) => Buffer.alloc(length).map(() => this.host.random.below(256)),
        randomInt: (bound: number) => this.host.random.below(bound),
      },
      'node:os': { ...os, setPriority: () => undefined },
      'node:child_process': { fork: () => this.#forkUploader(), execFile: refuse },
      'node:http': {
        Agent: Object,
        request: (...args: Parameters<Bucket['request']>) => this.host.bucket.request(...args),
      },
      'node:https': { Agent: Object },
      'node:net': { Socket: refuse, isIP, isIPv4, isIPv6, BlockList },
      'node:tls': {},
      'node:dgram': {},
      'node:dns/promises': { lookup: (address: string) => Promise.resolve([{ address }]) },
      // The signature needs the thread pool, and the bucket ignores it.
      aws4fetch: {
        AwsV4Signer: class {
          constructor(private readonly request: { url: string; method: string }) {}
          sign(): object {
            return { url: new URL(this.request.url), method: this.request.method, headers: [] };
          }
        },
      },
      'model:members': {
        requestMembers: (node: Address) => {
          const members = this.host.membersAt(node)?.map(writeMember);
          const absent = { ok: false, error: 'cannot connect', is_absent: true };
          return sleep(
            1,
            members === undefined ? absent : { ok: true, value: JSON.stringify({ members }), node },
          );
        },
      },
    };
  }

  /** Starts the uploader as a simulated child process with an IPC channel. */
  #forkUploader(): EventEmitter {
    const { scheduler } = this.host;
    const parent = scheduler.current;
    const child = new Process(`${parent.name} uploader`, parent.clock);
    parent.children.push(child);
    const ready_ms = scheduler.now_ms + UPLOADER_START_MS;
    const inChild = (callback: () => unknown): void =>
      void scheduler.after(Math.max(0, ready_ms - scheduler.now_ms), child, callback);
    const inParent = (callback: () => unknown): void => void scheduler.after(0, parent, callback);
    const inner: EventEmitter = Object.assign(new EventEmitter(), {
      connected: true,
      send: (message: unknown) => inParent(outer.emit.bind(outer, 'message', structuredClone(message))),
      exit: () => child.kill(),
    });
    const outer: EventEmitter = Object.assign(new EventEmitter(), {
      connected: true,
      send: (message: unknown) => inChild(inner.emit.bind(inner, 'message', structuredClone(message))),
      disconnect: () => inChild(() => inner.emit('disconnect')),
      kill: () => child.kill(),
    });
    child.onExit = () => inParent(() => outer.emit('exit', null, 'SIGKILL'));
    inChild(() => this.runUploader(inner));
    return outer;
  }
}
