import { MAX_TEXT_LENGTH } from '../laboratory.js';

/** A scenario or lesson to open, and the step to show. */
export interface LinkTarget {
  readonly lesson?: string;
  readonly text?: string;
  readonly at: number;
}

/** Encodes a target as a URL fragment. */
export async function writeLink({ lesson, text, at }: LinkTarget): Promise<string> {
  if (lesson !== undefined) return `lesson=${lesson}&at=${at}`;
  const bytes = new TextEncoder().encode(text ?? '');
  const packed = await through(bytes, new CompressionStream('deflate-raw'));
  const letters = Array.from(packed, (byte) => String.fromCharCode(byte)).join('');
  return `at=${at}&text=${btoa(letters).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '')}`;
}

/** Decodes a URL fragment. Returns undefined if it has no target, and throws if it is corrupt. */
export async function readLink(fragment: string): Promise<LinkTarget | undefined> {
  const params = new URLSearchParams(fragment.replace(/^#/, ''));
  const at = params.get('at') === 'end' ? Number.MAX_SAFE_INTEGER : Number(params.get('at') ?? Infinity);
  const lesson = params.get('lesson');
  if (lesson !== null) return { lesson, at };
  const key = params.get('open');
  if (key !== null) return { text: await fetchOpened(key), at };
  const text = params.get('text');
  if (text === null) return undefined;
  const letters = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  const packed = Uint8Array.from(letters, (letter) => letter.charCodeAt(0));
  return {
    text: new TextDecoder().decode(await through(packed, new DecompressionStream('deflate-raw'))),
    at,
  };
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
