import type { AgentState } from '../core/state/state.js';
import type { Event } from '../core/types/event.js';
import type { Digest } from './digest.js';
import { pack, type Packed, type Redact } from './pack.js';
import { restorePart, splitState, type LargeName } from './large-collections.js';
import type { Origin, RecordedNode, RecordedState, RecordedStep, Recording } from './recording.js';
import { unpack } from './unpack.js';
import { newAgent } from '../core/agent.js';

/**
 * A recording as a text: lines of JSON. First its head with the number of this format; then its steps, each node before
 * its own; and how many lines these were, so that one that was cut off is told from a whole one.
 */
export const RECORDING_FORMAT = 1;

/** A text that is no recording, or none that this release can read; the message says where, and what to do. */
export class RecordingError extends Error {
  override readonly name = 'RecordingError';
}

interface Head extends Origin {
  readonly recording: number;
}

/** What any line after the head may say. */
interface Line {
  readonly node?: number;
  readonly address?: string;
  readonly at?: number;
  readonly event?: Packed;
  readonly effects?: readonly Digest[];
  readonly failure?: string;
  readonly state?: Packed;
  readonly cause?: string;
  /** Of the node's latest state: a part that was too large for its line (`large.ts`). */
  readonly more?: LargeName;
  readonly part?: Packed;
  readonly lines?: number;
}

/** Writes a recording line by line. What is handed in may change as soon as it is written. */
export class RecordingWriter {
  #lines = 0;
  #nodes = 0;

  /** `redact`: what to put in the place of users' values. */
  constructor(
    private readonly write: (line: string) => void,
    private readonly redact?: Redact,
  ) {}

  begin({ release, made, why, is_veiled }: Origin): void {
    const is_hidden = this.redact !== undefined;
    const head: Head = {
      recording: RECORDING_FORMAT,
      release,
      made,
      why: is_hidden ? withoutValues(why) : why,
      is_veiled: is_veiled || is_hidden,
    };
    this.write(`${JSON.stringify(head)}\n`);
  }

  /** Returns the node's place, by which its steps name it. */
  node(address: string, state: AgentState): number {
    const node = this.#nodes;
    finish(this.nodeByParts(address, state));
    return node;
  }

  /** The same with pauses, in which the state must stay as it is. */
  nodeByParts(address: string, state: AgentState): Generator<void, void> {
    return this.#state({ node: this.#nodes++, address }, state);
  }

  /** An event as it is to be written, for who can't do so before it is handled. */
  prepare(event: Event): Packed {
    return pack(event, this.redact);
  }

  step(node: number, at_ms: number, event: Packed, effects: readonly Digest[], failure?: string): void {
    const shown = failure !== undefined && this.redact !== undefined ? withoutValues(failure) : failure;
    this.#line({ node, at: at_ms, event, effects, ...(shown !== undefined && { failure: shown }) });
  }

  /** The node goes on from a state that no step has led to. */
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

/** Makes all parts without a pause. */
function finish(parts: Iterator<void>): void {
  while (parts.next().done !== true);
}

/** In the place of what the platform says about an error: it may quote a value. */
export const WITHHELD = 'an error of the program';

function withoutValues(failure: string): string {
  return failure.startsWith('invariant broken') ? failure : WITHHELD;
}

/** All of a recording as a text. */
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

/** Reads a whole recording. Throws a RecordingError. */
export function readRecording(text: string): Recording {
  const lines = text.split('\n');
  if (lines.at(-1) === '') lines.pop();
  const origin = readHead(lines[0] ?? '');
  const nodes: RecordedNode[] = [];
  const steps: RecordedStep[] = [];
  /** By node, the parts of its latest state. */
  const parts: Part[][] = [];
  for (let no = 1; no < lines.length - 1; no++) {
    const line = parse(lines[no] ?? '', no);
    const { node = -1, address, more, part = null } = line;
    if (more !== undefined && parts[node] !== undefined) {
      parts[node].push({ more, part });
      continue;
    }
    const own: Part[] = [];
    const isNew = address !== undefined && node === nodes.length;
    if (isNew) nodes.push({ address, begin: stateIn(line, no, own) });
    else steps.push(stepIn(line, no, nodes.length, own));
    if (line.state !== undefined) parts[node] = own;
  }
  const last = lines.length < 2 ? {} : parse(lines.at(-1) ?? '', lines.length - 1);
  if (last.lines !== lines.length - 2 || nodes.length === 0)
    throw new RecordingError(`line ${lines.length}: the recording is truncated; record or copy it again`);
  return { ...origin, nodes, steps };
}

type Part = Required<Pick<Line, 'more' | 'part'>>;

function readHead(line: string): Origin {
  const { recording, release, made, why, is_veiled } = parseHead(line);
  if (recording === RECORDING_FORMAT)
    return { release: String(release), made: String(made), why: String(why), is_veiled: is_veiled === true };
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
    // It is something else altogether.
  }
  throw new RecordingError('not a recording; create one with "paxosd record"');
}

function parse(line: string, no: number): Line {
  try {
    const parsed = JSON.parse(line) as unknown;
    if (typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed)) return parsed;
  } catch {
    // As for any other that isn't an object.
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
  if (cause !== undefined)
    return { node, at_ms: at, cause, begin: stateIn(line, no, parts) } satisfies RecordedState;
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

/** The parts of a state without which nothing can be shown of it. */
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

/** `parts`: those that follow in lines of their own. */
function stateIn({ state }: Line, no: number, parts: readonly Part[]): () => AgentState {
  const isWhole = typeof state === 'object' && state !== null && PARTS.every((part) => part in state);
  if (!isWhole) throw damaged(no, 'it has no state');
  return () => {
    const whole = unpackAt(no, state) as AgentState;
    for (const { more, part } of parts) restorePart(whole, more, unpackAt(no, part));
    addMissing(whole, newAgent(whole.config));
    return whole;
  };
}

/** An earlier release didn't know all that a state has today: what it left out is as in a new agent. */
function addMissing(held: object, fresh: object): void {
  const known = held as Record<string, unknown>;
  for (const [name, value] of Object.entries(fresh)) {
    const own = known[name];
    if (!(name in known)) known[name] = value;
    else if (isPlain(own) && isPlain(value)) addMissing(own, value);
  }
}

function isPlain(thing: unknown): thing is object {
  return typeof thing === 'object' && thing !== null && Object.getPrototypeOf(thing) === Object.prototype;
}

function unpackAt(no: number, packed: Packed): unknown {
  try {
    return unpack(packed);
  } catch (error) {
    throw damaged(no, (error as Error).message);
  }
}
