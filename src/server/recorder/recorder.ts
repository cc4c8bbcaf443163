import { step as stepOf } from '../../core/agent.js';
import type { AgentState } from '../../core/state/state.js';
import type { Effect } from '../../core/types/effect.js';
import type { Event } from '../../core/types/event.js';
import { addressOf } from '../../recording/step-recorder.js';
import { RecordingWriter } from '../../recording/text.js';
import { VERSION } from '../common/version.js';
import { copyState } from './copy-state.js';
import { EventReader } from './event-reader.js';
import { EventWriter } from './event-writer.js';

/** Parts of the memory. The oldest is given up as a whole, and a replay begins where the next one does. */
const PARTS = 4;

/** Of each part, kept free for what comes of its last event. */
const DIGEST_BYTES = 64 * 1024;

/** A part is so large at least, or too little fits between two copies of the state. */
const MIN_PART_BYTES = 256 * 1024;

/**
 * A copy of the state costs a busy node about this, and more for each session that is used after it, which is copied then. The copy
 * itself takes less than a millisecond; but what it holds on to is collected late, and at length. So much of the time may go into
 * that; what comes while no part may begin is left out.
 */
const COPY_MS = 25;
const SESSION_COPY_MS = 0.01;
const COPY_SHARE = 0.01;

/** Time is noted in tenths of a millisecond. */
const TICKS_PER_MS = 10;

/** How much of a text is made at once, about: a millisecond's work. */
const CHUNK_LENGTH = 64 * 1024;

/** Steps from one state on. */
interface Part {
  readonly bytes: Buffer;
  readonly began_ms: number;
  /** What the agent was then. */
  readonly state: AgentState;
  /** Why the steps before don't lead there; absent: they do. */
  readonly gap?: string;
  end: number;
}

/** A step that the program itself has ended. */
interface Failed {
  readonly event: Event;
  readonly at_ms: number;
  readonly message: string;
}

/** What a recording holds, for people. */
export interface Recorded {
  readonly steps: number;
  readonly seconds: number;
}

/**
 * Keeps the latest events of a node, and digests of what came of them, as bytes in memory that is taken once: nothing is left
 * behind by a step that would have to be collected.
 */
export class Recorder {
  readonly #part_bytes: number;
  readonly #parts: Part[] = [];
  readonly #writer = new EventWriter();
  /** Where the step under way begins. */
  #start = 0;
  /** Why the step under way isn't noted: behind it, a new part begins. */
  #gap: string | undefined = 'it has started';
  /** Whether the step under way is left out, and no copy of the state was made before it. */
  #isSkipped = false;
  #at_ms = 0;
  #failed: Failed | undefined;
  /** How many are reading, so that no part is written over. */
  #readers = 0;

  /** `max_bytes`: what the events may take. The copies of the state share what they can with the node. */
  constructor(
    private readonly state: AgentState,
    max_bytes: number,
    private readonly now_ms: () => number,
  ) {
    this.#part_bytes = Math.max(MIN_PART_BYTES, Math.floor(max_bytes / PARTS));
  }

  /** Whether somebody is reading it. */
  get is_read(): boolean {
    return this.#readers > 0;
  }

  /** Takes a step, and notes what it was. */
  step(event: Event): Effect[] {
    this.#before(event);
    let effects;
    try {
      effects = stepOf(this.state, event);
    } catch (error) {
      if (!this.#isSkipped) this.#failed = { event, at_ms: this.#at_ms, message: (error as Error).message };
      throw error;
    }
    if (this.#gap === undefined) this.#after(effects);
    return effects;
  }

  #before(event: Event): void {
    this.#at_ms = this.now_ms();
    this.#isSkipped = this.#gap !== undefined && !this.#rotate();
    if (this.#isSkipped) return;
    if (event.type === 'installed' || event.type === 'recalled') {
      this.#gap = 'it has taken over what others had saved';
      return;
    }
    if (this.#record(event)) return;
    this.#isSkipped = !this.#rotate();
    if (this.#isSkipped) this.#gap = 'more came than is recorded';
    else if (!this.#record(event)) this.#gap = `something was too large to be recorded: ${event.type}`;
  }

  #after(effects: readonly Effect[]): void {
    const part = this.#parts.at(-1);
    if (part !== undefined && this.#writer.digests(effects)) part.end = this.#writer.at;
    else this.#gap = 'too much came of one event';
  }

  /** All that is kept, as the text of a recording, in pieces that are made when they are asked for. */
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
      writer.begin({ release: VERSION, made: made.toISOString(), why, is_veiled: false });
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
        if (part.gap !== undefined && i > 0)
          yield* inPieces(writer.stateByParts(node, part.began_ms, part.state, part.gap));
        for (const notes = new EventReader(part.bytes); notes.at < part.end; steps++) {
          const at_ms = part.began_ms + notes.number() / TICKS_PER_MS;
          writer.step(node, at_ms, writer.prepare(notes.event()), notes.digests());
          if (length >= CHUNK_LENGTH) yield take();
        }
      }
      const failed = this.#failed;
      if (failed !== undefined)
        writer.step(node, failed.at_ms, writer.prepare(failed.event), [], failed.message);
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

  /** Whether the event had room in this part. */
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

  /** Begins a new part with what the agent is now, in the memory of the oldest one; unless the last one has begun a moment ago. */
  #rotate(): boolean {
    const last = this.#parts.at(-1);
    const cost_ms = COPY_MS + SESSION_COPY_MS * this.state.learner.sessions.sessions.size;
    if (last !== undefined && this.#at_ms - last.began_ms < cost_ms / COPY_SHARE) return false;
    const oldest = this.#parts.length < PARTS ? undefined : this.#parts.shift();
    const isFree = oldest !== undefined && this.#readers === 0;
    const bytes = isFree ? oldest.bytes : Buffer.allocUnsafeSlow(this.#part_bytes);
    const gap = this.#gap;
    this.#gap = undefined;
    this.#writer.turnTo(bytes);
    const part = { bytes, began_ms: this.#at_ms, state: copyState(this.state), end: 0 };
    this.#parts.push(gap === undefined ? part : { ...part, gap });
    return true;
  }
}
