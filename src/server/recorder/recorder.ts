/**
 * Retains a node's latest events, so that `paxosd replay` can reproduce a failure of the core.
 *
 * The core is deterministic, so a state and the events that follow it suffice. The recorder has a ring of
 * parts, each of which begins with a copy of the state. A step appends its event and digests of its effects,
 * with which the replay verifies itself. The buffers are reused, so a step produces no garbage.
 *
 * Invariants:
 *
 * - Recording never changes the result of a step.
 * - The events of a part are consecutive. If one cannot be recorded, the part ends there, and the next one
 *   names the reason for the gap.
 * - Copies of the state take at most `COPY_SHARE` of the time, by estimate. Events are omitted rather than
 *   slowing the node.
 * - A buffer is not reused while a recording is being read.
 */
import { step as stepOf } from '../../core/agent.js';
import type { AgentState } from '../../core/state/state.js';
import type { Effect } from '../../core/types/effect.js';
import type { Event } from '../../core/types/event.js';
import { addressOf } from '../../recording/recording.js';
import { RecordingWriter } from '../../recording/text.js';
import { VERSION } from '../../common/version.js';
import { copyState } from './copy-state.js';
import { EventReader } from './event-reader.js';
import { EventWriter } from './event-writer.js';

/** Number of parts in the ring. The oldest is discarded as a unit, and a replay starts at the next one. */
const PARTS = 4;

/** Reserved in each part for the digests of its last event. */
const DIGEST_BYTES = 64 * 1024;

/** Minimum part size, so that enough steps fit between two copies of the state. */
const MIN_PART_BYTES = 256 * 1024;

/**
 * Estimated cost of a state copy on a busy node, plus a cost per session that is later copied on write. The
 * copy itself takes under a millisecond, but it retains objects that are expensive to collect. Copies may use
 * at most `COPY_SHARE` of the time; events that arrive while no new part may start are omitted.
 */
const COPY_MS = 25;
const SESSION_COPY_MS = 0.01;
const COPY_SHARE = 0.01;

/** Timestamps have a resolution of 0.1 ms. */
const TICKS_PER_MS = 10;

/** Approximate size of one output chunk: about a millisecond of work. */
const CHUNK_LENGTH = 64 * 1024;

/** A state and the steps that follow it. */
interface Part {
  readonly bytes: Buffer;
  readonly began_ms: number;
  /** The agent's state at the start of the part. */
  readonly state: AgentState;
  /** Why the previous part does not lead to this state; absent if it does. */
  readonly gap?: string;
  end: number;
}

/** A step that threw an exception. */
interface Failed {
  readonly event: Event;
  readonly at_ms: number;
  readonly message: string;
}

/** Summary of a recording. */
export interface Recorded {
  readonly steps: number;
  readonly seconds: number;
}

export class Recorder {
  readonly #part_bytes: number;
  readonly #parts: Part[] = [];
  readonly #writer = new EventWriter();
  /** Offset of the current step. */
  #start = 0;
  /** Why the current step is not recorded. A new part must start after it. */
  #gap: string | undefined = 'the node started';
  /** Whether the current step is omitted without a copy of the state before it. */
  #is_skipped = false;
  #at_ms = 0;
  #failed: Failed | undefined;
  /** Number of active readers. Buffers are not reused while there are any. */
  #readers = 0;

  /** `max_bytes` limits the memory for events. State copies share as much as possible with the live state. */
  constructor(
    private readonly state: AgentState,
    max_bytes: number,
    private readonly now_ms: () => number,
  ) {
    this.#part_bytes = Math.max(MIN_PART_BYTES, Math.floor(max_bytes / PARTS));
  }

  /** Whether a reader is active. */
  get is_read(): boolean {
    return this.#readers > 0;
  }

  /** Executes a step of the core and records it. */
  step(event: Event): Effect[] {
    this.#before(event);
    let effects;
    try {
      effects = stepOf(this.state, event);
    } catch (error) {
      if (!this.#is_skipped) this.#failed = { event, at_ms: this.#at_ms, message: (error as Error).message };
      throw error;
    }
    if (this.#gap === undefined) this.#after(effects);
    return effects;
  }

  #before(event: Event): void {
    this.#at_ms = this.now_ms();
    this.#is_skipped = this.#gap !== undefined && !this.#rotate();
    if (this.#is_skipped) return;
    if (event.type === 'installed' || event.type === 'recalled') {
      this.#gap = 'the node loaded a snapshot';
      return;
    }
    if (this.#record(event)) return;
    this.#is_skipped = !this.#rotate();
    if (this.#is_skipped) this.#gap = 'events arrived faster than they could be recorded';
    else if (!this.#record(event)) this.#gap = `an event was too large to record: ${event.type}`;
  }

  #after(effects: readonly Effect[]): void {
    const part = this.#parts.at(-1);
    if (part !== undefined && this.#writer.digests(effects)) part.end = this.#writer.at;
    else this.#gap = 'one event had too many effects to record';
  }

  /** Lazily generates the text of the recording, in chunks. */
  *text(why: string, made = new Date()): Generator<string, Recorded> {
    const lines: string[] = [];
    let length = 0;
    const writer = new RecordingWriter((line) => {
      lines.push(line);
      length += line.length;
    });
    const parts = this.#parts.map((part) => ({ ...part }));
    this.#readers++;
    try {
      writer.begin({ release: VERSION, made: made.toISOString(), why, is_redacted: false });
      const node = 0;
      const take = (): string => {
        length = 0;
        return lines.splice(0).join('');
      };
      const inPieces = function* (state: Iterator<void>): Generator<string, void> {
        while (state.next().done !== true) if (length >= CHUNK_LENGTH) yield take();
      };
      const first = parts[0]?.state ?? copyState(this.state);
      yield* inPieces(writer.nodeByParts(addressOf(this.state), first));
      let steps = 0;
      for (const [i, part] of parts.entries()) {
        if (part.gap !== undefined && i > 0) {
          yield* inPieces(writer.stateByParts(node, part.began_ms, part.state, part.gap));
        }
        for (const notes = new EventReader(part.bytes); notes.at < part.end; steps++) {
          const at_ms = part.began_ms + notes.number() / TICKS_PER_MS;
          writer.step(node, at_ms, writer.prepare(notes.event()), notes.digests());
          if (length >= CHUNK_LENGTH) yield take();
        }
      }
      const failed = this.#failed;
      if (failed !== undefined) {
        writer.step(node, failed.at_ms, writer.prepare(failed.event), [], failed.message);
      }
      writer.end();
      yield lines.join('');
      const until_ms = failed?.at_ms ?? this.#at_ms;
      return {
        steps: steps + (failed === undefined ? 0 : 1),
        seconds: (until_ms - (parts[0]?.began_ms ?? until_ms)) / 1000,
      };
    } finally {
      this.#readers--;
    }
  }

  /** Returns whether the event fit in the current part. */
  #record(event: Event): boolean {
    const notes = this.#writer;
    const part = this.#parts.at(-1);
    if (part === undefined) return false;
    this.#start = notes.at;
    notes.number(Math.round((this.#at_ms - part.began_ms) * TICKS_PER_MS));
    if (notes.event(event) && notes.at + DIGEST_BYTES <= notes.bytes.length) return true;
    notes.at = this.#start;
    return false;
  }

  /**
   * Starts a new part with the current state, reusing the oldest buffer. Returns false if the last part is
   * too recent.
   */
  #rotate(): boolean {
    const last = this.#parts.at(-1);
    const cost_ms = COPY_MS + SESSION_COPY_MS * this.state.learner.sessions.sessions.size;
    if (last !== undefined && this.#at_ms - last.began_ms < cost_ms / COPY_SHARE) return false;
    const oldest = this.#parts.length < PARTS ? undefined : this.#parts.shift();
    const is_free = oldest !== undefined && this.#readers === 0;
    const bytes = is_free ? oldest.bytes : Buffer.allocUnsafeSlow(this.#part_bytes);
    const gap = this.#gap;
    this.#gap = undefined;
    this.#writer.turnTo(bytes);
    const part = { bytes, began_ms: this.#at_ms, state: copyState(this.state), end: 0 };
    this.#parts.push(gap === undefined ? part : { ...part, gap });
    return true;
  }
}
