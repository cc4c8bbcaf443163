import { nameOf } from '../../../../src/core/types/address.js';
import { decreeOf, NO_REQUEST, type Decree } from '../../../../src/core/types/decree.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../../../src/core/types/ids.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { fitsDatagram } from '../../../../src/core/types/value.js';
import type { StoredEntry } from '../../../../src/core/types/record.js';
import { textOf } from '../../../../src/core/types/value.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import type { LogFetch, LogSink } from '../../../../src/driver/ports.js';
import { snapshotRequest } from '../../../../src/net/log/snapshot-stream.js';
import { decodeMessage, encodeMessage } from '../../../../src/wire/codec/codec.js';
import { templateOf } from '../../../../src/wire/bytes/message-template.js';
import { RawReader } from '../../../../src/wire/bytes/raw-reader.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import type { StreamEnd } from '../world/network.js';
import type { ScheduledEvent } from '../world/schedule.js';
import type { Process } from './process.js';
import type { Records } from './records.js';

/** The timeouts of the real fetch. */
const CONNECT_TIMEOUT_MS = 1000;
const IDLE_TIMEOUT_MS = 2000;

/** Entries that a peer reads from its journal at a time. */
const BATCH_ENTRIES = 64;

/** Streams the raw log to a peer, including entries that are chosen later. */
export class LogServer {
  #next: number;
  #reading = false;

  constructor(
    private readonly process: Process,
    private readonly state: AgentState,
    private readonly records: Records,
    private readonly end: StreamEnd,
    first: Entry,
  ) {
    this.#next = first;
  }

  wake(): void {
    if (this.#reading || !this.end.open || this.#next >= this.state.learner.committed) return;
    this.#reading = true;
    const { schedule, random } = this.process.world;
    schedule.after(random.between(0.1, 3), () =>
      this.process.arrive(() => {
        const known = this.state.learner.committed - this.#next;
        this.records.readRange(entryOf(this.#next), Math.min(known, BATCH_ENTRIES), (batch) => {
          this.#reading = false;
          this.#send(batch);
        });
      }),
    );
  }

  #send(batch: readonly StoredEntry[]): void {
    const { machine, world } = this.process;
    if (batch.length === 0) {
      world.counters.add('log streams ended by compaction');
      return this.end.close();
    }
    for (const { entry, decree } of batch) {
      if (!this.end.open) return;
      mustHold(
        entry === this.#next,
        'journal',
        () => `the journal returned entry ${entry} instead of ${this.#next}`,
      );
      this.#next++;
      world.checker.onStreamed(machine.index, entry, decree);
      const { id, no, noset, value } = decree;
      const message = { type: MessageType.LogResponse, request: { id, no, noset }, entry, value };
      this.end.send(encodeMessage(message, machine.address));
    }
    this.wake();
  }
}

/** Whether the text is a log entry. A value cannot cause a false match, because its quotes are escaped. */
function isEntry(text: string): boolean {
  return !text.includes('"snapshot":') && !text.includes('"error":');
}

/** Fetches the raw log of a peer. */
export class LogStream implements LogFetch {
  #end: StreamEnd | undefined;
  #next: Entry;
  #over = false;
  readonly #lines: RawReader<typeof MessageType.LogResponse>;
  #timer: ScheduledEvent | undefined;
  /** Received lines that are not read yet. */
  #held: string[] = [];
  #paused = false;
  /** Whether the peer has closed the stream. */
  #ended = false;

  /** `track` registers a connection to be reset when the process dies. */
  constructor(
    private readonly process: Process,
    private readonly peer: AgentIndex,
    private readonly sink: LogSink,
    private readonly track: (end: StreamEnd) => void,
  ) {
    const { first } = sink;
    this.#next = first;
    const { machine, world } = process;
    this.#lines = new RawReader(templateOf(MessageType.LogResponse, nameOf(world.agents, peer)));
    const { network, schedule, trace } = world;
    trace.note('fetch', machine.index, peer, first);
    this.#wait(CONNECT_TIMEOUT_MS);
    if (network.isCut(machine.index, peer) || network.isCut(peer, machine.index)) return;
    schedule.after(network.delay_ms(), () => {
      if (this.#over || process.dead) return;
      const [here, there] = network.connect(machine.index, peer);
      if (network.machines[peer]?.accept(there) !== true) return this.#finish('refused');
      this.#open(here, first);
    });
  }

  #open(end: StreamEnd, first: Entry): void {
    this.#end = end;
    this.track(end);
    end.onText = (text) => this.process.arrive(() => this.#take(text));
    end.onClose = () =>
      this.process.arrive(() => {
        this.#ended = true;
        this.#hand();
      });
    const request = { ...NO_REQUEST, noset: true };
    const { snapshots } = this.sink;
    const wanted = snapshots && snapshotRequest(snapshots);
    const hello = { type: MessageType.ClientApp, request, entry: first, ...wanted };
    end.send(encodeMessage(hello, this.process.machine.address));
    this.#wait(IDLE_TIMEOUT_MS);
  }

  #take(text: string): void {
    if (this.#over) return;
    this.#wait(IDLE_TIMEOUT_MS);
    this.#held.push(text);
    this.#hand();
  }

  /** Delivers the received lines. */
  #hand(): void {
    while (!this.#paused && !this.#over) {
      const text = this.#held.shift();
      if (text === undefined) break;
      if (isEntry(text)) this.#read(text);
      else this.#takeOther(text);
    }
    if (this.#ended && !this.#paused) this.#finish('broken');
  }

  /** Handles a snapshot part or an Error. */
  #takeOther(text: string): void {
    const { snapshots } = this.sink;
    const decoded = decodeMessage(text);
    if (decoded.ok && decoded.message.type === MessageType.Error) return this.#finish(decoded.message.error);
    if (!decoded.ok || decoded.message.type !== MessageType.LogResponse || snapshots === undefined) {
      throw new SimulationFailure('wire', `a peer streamed ${text}`);
    }
    const { entry, value, snapshot = '', offset = 0 } = decoded.message;
    const file = decoded.message.file === 'app' ? 'app' : 'node';
    const bytes = Buffer.from(textOf(value), 'base64');
    if (file === 'app' && bytes.length === 0) this.#next = entry;
    this.process.world.trace.note('part', this.process.machine.index, this.peer, snapshot, file, offset);
    snapshots.onPart({ snapshot, entry, file, offset, bytes });
  }

  #read(text: string): void {
    const line = this.#lines.readLine(Buffer.from(`${text}\n`), 0);
    if (line !== undefined) return this.#forceTransfer(line.entry, decreeOf(line.request, line.value), text);
    const decoded = decodeMessage(text);
    if (!decoded.ok || decoded.message.type !== MessageType.LogResponse) {
      throw new SimulationFailure('wire', `a peer streamed ${text}`);
    }
    const { entry, request, value } = decoded.message;
    this.#forceTransfer(entry, decreeOf(request, value), text);
  }

  #forceTransfer(entry: Entry, decree: Decree, text: string): void {
    if (entry !== this.#next) {
      throw new SimulationFailure('wire', `received entry ${entry} instead of ${this.#next}`);
    }
    this.#next = entryOf(entry + 1);
    const { machine, world } = this.process;
    if (machine.index === world.older && !fitsDatagram(decree.value)) {
      return this.#finish('too long for a basic member');
    }
    world.trace.note('fetched', machine.index, this.peer, text);
    this.sink.onEntry(entry, decree);
  }

  /** Stops reading until the disk has caught up. Input stays in the socket meanwhile. */
  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.process.world.enter(() => this.#hand());
  }

  cancel(): void {
    this.#over = true;
    if (this.#timer) this.#timer.cancelled = true;
    this.#end?.close();
  }

  #wait(timeout_ms: number): void {
    if (this.#timer) this.#timer.cancelled = true;
    this.#timer = this.process.world.schedule.after(timeout_ms, () =>
      this.process.arrive(() => {
        // A paused stream does not time out.
        if (this.#paused) this.#wait(timeout_ms);
        else this.#finish('silent');
      }),
    );
  }

  #finish(reason: string): void {
    if (this.#over) return;
    this.cancel();
    this.sink.onEnded(reason);
  }
}
