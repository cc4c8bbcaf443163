import { MAX_TEXT_LENGTH } from '../laboratory.js';
import { parseWork, type Work } from '../work.js';

/** A scenario or lesson to open, what the reader has added to it, and the step to show. */
export interface LinkTarget {
  readonly lesson?: string;
  readonly text?: string;
  readonly work?: Work;
  readonly at: number;
}

/** Encodes a target as a URL fragment. */
export async function writeLink({ lesson, text = '', work = {}, at }: LinkTarget): Promise<string> {
  const script = lesson === undefined ? `at=${at}&text=${await pack(text)}` : `lesson=${lesson}&at=${at}`;
  return Object.keys(work).length === 0 ? script : `${script}&work=${await pack(JSON.stringify(work))}`;
}

async function pack(text: string): Promise<string> {
  const packed = await through(new TextEncoder().encode(text), new CompressionStream('deflate-raw'));
  const letters = Array.from(packed, (byte) => String.fromCharCode(byte)).join('');
  return btoa(letters).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '');
}

/** Decodes a URL fragment. Returns undefined if it has no target, and throws if it is corrupt. */
export async function readLink(fragment: string): Promise<LinkTarget | undefined> {
  const params = new URLSearchParams(fragment.replace(/^#/, ''));
  const at = params.get('at') === 'end' ? Number.MAX_SAFE_INTEGER : Number(params.get('at') ?? Infinity);
  const packed_work = params.get('work');
  const work = packed_work === null ? {} : parseWork(await unpack(packed_work));
  const lesson = params.get('lesson');
  if (lesson !== null) return { lesson, work, at };
  const key = params.get('open');
  if (key !== null) return { text: await fetchOpened(key), at };
  const text = params.get('text');
  return text === null ? undefined : { text: await unpack(text), work, at };
}

async function unpack(text: string): Promise<string> {
  const letters = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  const packed = Uint8Array.from(letters, (letter) => letter.charCodeAt(0));
  return new TextDecoder().decode(await through(packed, new DecompressionStream('deflate-raw')));
}

/** Fetches the file served by `paxosd lab FILE` or a similar command. */
async function fetchOpened(key: string): Promise<string> {
  const answer = await fetch(`opened?key=${encodeURIComponent(key)}`);
  if (answer.ok) return answer.text();
  const { error } = (await answer.json()) as { error: string };
  throw new Error(error);
}

/** Pipes bytes through a codec. The output is bounded to guard against decompression bombs. */
async function through(
  bytes: Uint8Array<ArrayBuffer>,
  transform: CompressionStream | DecompressionStream,
): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let length = 0;
  const reader = new Blob([bytes]).stream().pipeThrough(transform).getReader();
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const piece = part.value as Uint8Array;
    length += piece.length;
    if (length > 4 * MAX_TEXT_LENGTH) throw new Error('the scenario exceeds the size limit');
    parts.push(piece);
  }
  const joined = new Uint8Array(length);
  let end = 0;
  for (const part of parts) {
    joined.set(part, end);
    end += part.length;
  }
  return joined;
}
