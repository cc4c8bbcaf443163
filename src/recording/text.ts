import type { AgentState } from '../core/state/state.js';
import type { Event } from '../core/types/event.js';
import type { Digest } from './digest.js';
import { pack, type Packed, type Redact } from './pack.js';
import { restorePart, splitState, type LargeName } from './large-collections.js';
import type { Origin, RecordedNode, RecordedState, RecordedStep, Recording } from './recording.js';
import { unpack } from './unpack.js';
import { INVARIANT_PREFIX } from '../core/state/invariants.js';

/**
 * The file format of a recording is JSON lines: a header with this format number; the nodes and steps, each
 * node before its steps; and a line count, which reveals truncation.
 */
export const RECORDING_FORMAT = 2;

/** The text is not a recording that this release can read. The message gives the location and a remedy. */
export class RecordingError extends Error {
  override readonly name = 'RecordingError';
}

interface Head extends Origin {
  readonly recording: number;
}

/** The possible fields of a line after the header. */
interface Line {
  readonly node?: number;
  readonly address?: string;
  readonly at?: number;
  readonly event?: Packed;
  readonly effects?: readonly Digest[];
  readonly failure?: string;
  readonly state?: Packed;
  readonly cause?: string;
  /** The line is a part of this collection in the node's latest state (`large-collections.ts`). */
  readonly more?: LargeName;
  readonly part?: Packed;
  readonly lines?: number;
}

/** Writes a recording line by line. Arguments may be modified once they have been written. */
export class RecordingWriter {
  #lines = 0;
  #nodes = 0;

  /** `redact` replaces user values. */
  constructor(
    private readonly write: (line: string) => void,
    private readonly redact?: Redact,
  ) {}

  begin({ release, made, why, is_redacted }: Origin): void {
    const is_hidden = this.redact !== undefined;
    const head: Head = {
      recording: RECORDING_FORMAT,
      release,
      made,
      why: is_hidden ? withoutValues(why) : why,
      is_redacted: is_redacted || is_hidden,
    };
    this.write(`${JSON.stringify(head)}\n`);
  }

  /** Adds a node and returns the index that its steps refer to. */
  node(address: string, state: AgentState): number {
    const node = this.#nodes;
    finish(this.nodeByParts(address, state));
    return node;
  }

  /** Like `node`, but yields between parts. The state must not change until it is done. */
  nodeByParts(address: string, state: AgentState): Generator<void, void> {
    return this.#state({ node: this.#nodes++, address }, state);
  }

  /** Packs an event before it is handled, for a later call of `step`. */
  prepare(event: Event): Packed {
    return pack(event, this.redact);
  }

  step(node: number, at_ms: number, event: Packed, effects: readonly Digest[], failure?: string): void {
    const shown = failure !== undefined && this.redact !== undefined ? withoutValues(failure) : failure;
    this.#line({ node, at: at_ms, event, effects, ...(shown !== undefined && { failure: shown }) });
  }

  /** Records that the node continues from a state that no step produced. */
  state(node: number, at_ms: number, state: AgentState, cause: string): void {
    finish(this.stateByParts(node, at_ms, state, cause));
  }

  stateByParts(node: number, at_ms: number, state: AgentState, cause: string): Generator<void, void> {
    return this.#state({ node, at: at_ms, cause }, state);
  }

  *#state(line: Line & { readonly node: number }, state: AgentState): Generator<void, void> {
    const { rest, parts } = splitState(state);
    this.#line({ ...line, state: pack(rest, this.redact) });
    for (const [more, part] of parts) {
      yield;
      this.#line({ node: line.node, more, part: pack(part, this.redact) });
    }
  }

  end(): void {
    this.#line({ lines: this.#lines });
  }

  #line(line: Line): void {
    this.#lines++;
    this.write(`${JSON.stringify(line)}\n`);
  }
}

/** Runs the generator to completion. */
function finish(parts: Iterator<void>): void {
  while (parts.next().done !== true);
}

/**
 * Replaces a runtime error message, which may quote a user value. Stored in recordings and matched by
 * `replay.ts`.
 */
export const WITHHELD = 'an error of the program';

function withoutValues(failure: string): string {
  return failure.startsWith(INVARIANT_PREFIX) ? failure : WITHHELD;
}

/** Serializes a complete recording. */
export function writeRecording(recording: Recording, redact?: Redact): string {
  const lines: string[] = [];
  const writer = new RecordingWriter((line) => lines.push(line), redact);
  writer.begin(recording);
  for (const { address, begin } of recording.nodes) writer.node(address, begin());
  for (const step of recording.steps) {
    const { node, at_ms } = step;
    if ('event' in step) writer.step(node, at_ms, writer.prepare(step.event), step.effects, step.failure);
    else writer.state(node, at_ms, step.begin(), step.cause);
  }
  writer.end();
  return lines.join('');
}

/** Parses a complete recording. Throws a RecordingError. */
export function readRecording(text: string): Recording {
  const lines = text.split('\n');
  if (lines.at(-1) === '') lines.pop();
  const origin = readHead(lines[0] ?? '');
  const nodes: RecordedNode[] = [];
  const steps: RecordedStep[] = [];
  /** The parts of each node's latest state. */
  const parts: Part[][] = [];
  for (let no = 1; no < lines.length - 1; no++) {
    const line = parse(lines[no] ?? '', no);
    const { node = -1, address, more, part = null } = line;
    if (more !== undefined && parts[node] !== undefined) {
      parts[node].push({ more, part });
      continue;
    }
    const own: Part[] = [];
    const is_new = address !== undefined && node === nodes.length;
    if (is_new) nodes.push({ address, begin: stateIn(line, no, own) });
    else steps.push(stepIn(line, no, nodes.length, own));
    if (line.state !== undefined) parts[node] = own;
  }
  const last = lines.length < 2 ? {} : parse(lines.at(-1) ?? '', lines.length - 1);
  if (last.lines !== lines.length - 2 || nodes.length === 0) {
    throw new RecordingError(`line ${lines.length}: the recording is truncated; record or copy it again`);
  }
  return { ...origin, nodes, steps };
}

type Part = Required<Pick<Line, 'more' | 'part'>>;

function readHead(line: string): Origin {
  const { recording, release, made, why, is_redacted } = parseHead(line);
  if (recording === RECORDING_FORMAT) {
    return {
      release: String(release),
      made: String(made),
      why: String(why),
      is_redacted: is_redacted === true,
    };
  }
  throw new RecordingError(
    `it was recorded by release ${String(release)} in format ${String(recording)}, but this release reads format ` +
      `${RECORDING_FORMAT} only; use "paxosd replay" of that release`,
  );
}

function parseHead(line: string): Partial<Head> {
  try {
    const head = JSON.parse(line) as Partial<Head> | null;
    if (typeof head?.recording === 'number') return head;
  } catch {
    // Rejected below.
  }
  throw new RecordingError('not a recording; create one with "paxosd record"');
}

function parse(line: string, no: number): Line {
  try {
    const parsed = JSON.parse(line) as unknown;
    if (typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed)) return parsed;
  } catch {
    // Rejected below, like any other line that is not an object.
  }
  throw damaged(no, 'it is not a JSON object');
}

function damaged(no: number, what: string): RecordingError {
  return new RecordingError(`line ${no + 1}: ${what}; the file was modified or truncated; record it again`);
}

function stepIn(line: Line, no: number, nodes: number, parts: readonly Part[]): RecordedStep {
  const { node = -1, at, event, effects, failure, cause } = line;
  if (!(node >= 0 && node < nodes)) throw damaged(no, 'it has no valid node index');
  if (typeof at !== 'number') throw damaged(no, 'it has no time');
  if (cause !== undefined) {
    return { node, at_ms: at, cause, begin: stateIn(line, no, parts) } satisfies RecordedState;
  }
  if (!Array.isArray(effects) || !isTyped(event)) throw damaged(no, 'it is not a valid step');
  return {
    node,
    at_ms: at,
    event: unpackAt(no, event) as Event,
    effects: effects as Digest[],
    ...(failure !== undefined && { failure }),
  };
}

function isTyped(event: Packed | undefined): event is { readonly type: string } {
  return typeof event === 'object' && event !== null && 'type' in event && typeof event.type === 'string';
}

/** The properties that every state must have to be displayed. */
const PARTS = [
  'config',
  'acceptor',
  'learner',
  'proposer',
  'election',
  'catchup',
  'clients',
  'journal',
] as const;

/** `parts` are the large collections that follow on separate lines. */
function stateIn({ state }: Line, no: number, parts: readonly Part[]): () => AgentState {
  const is_complete = typeof state === 'object' && state !== null && PARTS.every((part) => part in state);
  if (!is_complete) throw damaged(no, 'it has no state');
  return () => {
    const restored = unpackAt(no, state) as AgentState;
    for (const { more, part } of parts) restorePart(restored, more, unpackAt(no, part));
    return restored;
  };
}

function unpackAt(no: number, packed: Packed): unknown {
  try {
    return unpack(packed);
  } catch (error) {
    throw damaged(no, (error as Error).message);
  }
}
