import { entry as entryOf, type Entry, type Position } from '../../../../src/core/types/ids.js';
import { MessageType, type ClientApp } from '../../../../src/core/types/message.js';
import { errorText } from '../../../../src/core/types/errors.js';
import type { Journal } from '../../../../src/journal/journal.js';
import type { Storage } from '../../../../src/journal/storage.js';
import type { LogFetch } from '../../../../src/driver/ports.js';
import type { FetchOptions } from '../../../../src/net/log/fetch-log.js';
import {
  NEWEST_SNAPSHOT,
  resumeOffset,
  SnapshotStream,
  type OpenSnapshot,
} from '../../../../src/net/log/snapshot-stream.js';
import { NodeSnapshots, type SnapshotDeps } from '../../../../src/cluster/snapshots/node-snapshots.js';
import { copySnapshot } from '../../../../src/cluster/snapshots/snapshot-copy.js';
import type { SavingApp } from '../../../../src/cluster/snapshots/snapshot-scheduler.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import { mustHold } from '../report/failure.js';
import { DIRECTORY } from '../world/disk.js';
import type { StreamEnd } from '../world/network.js';
import type { Random } from '../world/random.js';
import type { Core, Machine, Process } from './process.js';

/** Small enough that even small states have several parts, with faults in between. */
const PART_BYTES = 1024;

/** Maps log codes to coverage counters. */
const COUNTED: Readonly<Record<string, string>> = {
  snapshot: 'snapshots made',
  'snapshot-failed': 'snapshots that failed',
};

/** Short, so that logs are also compacted while a reader of an older snapshot still needs them. */
const HOLD_MS = 500;

/** Opens the snapshots on a process's disk. `copy` fetches one from a peer. */
export function openSnapshots(
  machine: Machine,
  storage: Storage,
  random: Random,
  open: (options: FetchOptions) => LogFetch,
): Promise<NodeSnapshots> {
  const { world, index } = machine;
  const { checker, counters, schedule, trace } = world;
  const drawDigit = (): string => random.below(16).toString(16);
  return NodeSnapshots.open({
    storage,
    directory: DIRECTORY,
    randomHex: (bytes) => Array.from({ length: 2 * bytes }, drawDigit).join(''),
    random: () => random.next(),
    now_ms: () => schedule.now_ms,
    hold_ms: HOLD_MS,
    copy: async (options) => {
      await copySnapshot({ ...options, open });
      counters.add('snapshots copied');
    },
    log: (_level, code, text, details) =>
      world.enter(() => {
        trace.note('snapshots', index, code, details?.['entry']?.toString(), text);
        counters.add(COUNTED[code] ?? `snapshots: ${code}`);
        const is_expected = code !== 'snapshot-damaged' || machine.damaged_snapshots.length > 0;
        mustHold(is_expected, '3 durable', () => `node ${index}: ${text}`);
        if (code === 'snapshot') checker.onSnapshot(index, Number(details?.['entry']));
        if (details?.['is_verified'] === true) world.states.onVerified(index, Number(details['entry']));
      }),
  });
}

/** Runs the real snapshot code of one process with simulated dependencies. */
export class ProcessSnapshots {
  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly journal: Journal,
    private readonly snapshots: NodeSnapshots,
  ) {}

  get states(): NodeSnapshots['states'] {
    return this.snapshots.states;
  }

  /** Also installs a snapshot that the previous incarnation received completely but did not install. */
  async attach(
    app: SavingApp,
    connect: Required<SnapshotDeps>['connect'],
    newestOf: Required<SnapshotDeps>['newestOf'],
  ): Promise<void> {
    const { machine, world } = this.process;
    await this.snapshots.attach({
      state: this.core.state,
      here: machine.place,
      journal: this.journal,
      driver: this.core.driver,
      app,
      connect,
      newestOf,
      after: (ms, done) => this.process.after(ms, done),
      log_bytes: world.plan.snapshots?.log_bytes ?? Infinity,
      allKnow: () => machine.agents.length === world.agents.length && world.older === undefined,
    });
  }

  /** The commit index has moved. */
  poll(): void {
    this.process.world.stir();
    this.snapshots.poll();
  }

  durable(end: Position): void {
    this.process.world.stir();
    this.snapshots.durable(end);
  }

  /** Sends a snapshot to a peer that is missing compacted entries, or that requests only a snapshot. */
  openForPeer(end: StreamEnd, request: ClientApp, onSent: (entry: Entry) => void): void {
    const { world } = this.process;
    const { snapshot: name, entry } = request;
    if (name === undefined) return this.#refuse(end);
    world.stir();
    this.snapshots.openForPeer(name, entry).then(
      (opened) =>
        world.enter(() =>
          this.process.arrive(() => {
            if (opened === undefined || !end.open) return this.#refuse(end);
            this.#send(end, opened, resumeOffset(request, opened), () => {
              if (name === NEWEST_SNAPSHOT) end.close();
              else onSent(opened.entry);
            });
          }),
        ),
      () => end.close(),
    );
  }

  #refuse(end: StreamEnd): void {
    const error = errorText('compacted', 'there is no such snapshot');
    const request = { id: 0, no: 0, noset: true } as ClientApp['request'];
    end.send(
      encodeMessage(
        { type: MessageType.Error, error, request, entry: entryOf(0) },
        this.process.machine.address,
      ),
    );
  }

  #send(end: StreamEnd, opened: OpenSnapshot, offset: number, onSent: () => void): void {
    const { machine, world } = this.process;
    const { name, entry } = opened;
    const stream = new SnapshotStream({
      snapshot: {
        name,
        entry,
        read: async (file, from) => (await opened.read(file, from)).subarray(0, PART_BYTES),
        close: () => opened.close(),
      },
      sink: {
        writable: true,
        send: (message) => end.send(encodeMessage(message, machine.address)),
        sendBytes: () => undefined,
        flush: () => undefined,
        onDrain: () => undefined,
      },
      offset,
      rest: (ms) =>
        new Promise((resolve) => {
          this.process.after(ms + world.random.between(0.01, 1), () => {
            world.stir();
            resolve();
          });
        }),
      onSent: () => world.enter(onSent),
      onFailed: () => end.close(),
    });
    end.onClose = () => stream.stop();
  }
}
