/** The expected state of one actor's files, computed from the effects that it announces in the journal. */
import { Content, type Range } from './content.js';
import type { Entry, Listing } from './listing.js';

export type FileEffect =
  | {
      readonly op: 'create';
      readonly id: number;
      readonly path: string;
      readonly kind: Entry['kind'];
      readonly mode: number;
      readonly target?: string;
    }
  | { readonly op: 'remove'; readonly path: string }
  | { readonly op: 'link' | 'rename' | 'exchange'; readonly source: string; readonly target: string }
  | InodeEffect;

type InodeEffect = { readonly id: number } & (
  | { readonly op: 'write'; readonly offset: number; readonly length: number; readonly pattern: string }
  | { readonly op: 'zero' | 'collapse' | 'insert'; readonly offset: number; readonly length: number }
  | { readonly op: 'resize'; readonly size: number }
  | { readonly op: 'chmod'; readonly mode: number }
  | { readonly op: 'utimes'; readonly mtime_ms: number }
);

interface Inode {
  readonly id: number;
  readonly kind: Entry['kind'];
  readonly mode: number;
  readonly content: Content;
  /** Known only between `utimes` and the next write. */
  readonly mtime_ms?: number | undefined;
}

/** By path, including the paths outside the replicated directory. */
export type FileState = ReadonlyMap<string, Inode>;

/** A system call in progress may have changed any byte of `range`, and the size to any between the two. */
export interface PartialWrite {
  readonly id: number;
  readonly range: Range;
  readonly sizes: Range;
}

export function applyEffect(state: FileState, effect: FileEffect): FileState {
  const next = new Map(state);
  if (effect.op === 'create') {
    const { id, kind, mode, path, target = '' } = effect;
    next.set(path, { id, kind, mode, content: Content.EMPTY.written(0, Buffer.from(target)) });
  } else if (effect.op === 'remove') next.delete(effect.path);
  else if ('id' in effect) {
    let changed: Inode | undefined;
    for (const [path, inode] of state) {
      if (inode.id === effect.id) next.set(path, (changed ??= changeInode(inode, effect)));
    }
  } else if (effect.op === 'rename') {
    const moved = [...state].filter(([path]) => `${path}/`.startsWith(`${effect.source}/`));
    for (const [path] of moved) next.delete(path);
    for (const [path, inode] of moved) next.set(effect.target + path.slice(effect.source.length), inode);
  } else {
    next.set(effect.target, state.get(effect.source)!);
    if (effect.op === 'exchange') next.set(effect.source, state.get(effect.target)!);
  }
  return next;
}

function changeInode(inode: Inode, effect: InodeEffect): Inode {
  const { content } = inode;
  const holding = (changed: Content): Inode => ({ ...inode, content: changed, mtime_ms: undefined });
  const shifted = (from: number, to: number): Inode =>
    holding(content.resized(Math.min(from, to)).written(to, content.toBuffer().subarray(from)));
  switch (effect.op) {
    case 'write':
      return holding(content.written(effect.offset, Buffer.alloc(effect.length, effect.pattern)));
    case 'zero':
      return holding(content.written(effect.offset, Buffer.alloc(effect.length)));
    case 'collapse':
      return shifted(effect.offset + effect.length, effect.offset);
    case 'insert':
      return shifted(effect.offset, effect.offset + effect.length);
    case 'resize':
      return holding(content.resized(effect.size));
    case 'chmod':
      return { ...inode, mode: effect.mode };
    case 'utimes':
      return { ...inode, mtime_ms: effect.mtime_ms };
  }
}

/** Returns undefined for changes of names and attributes, which must be atomic. */
export function partialWrite(
  before: FileState,
  after: FileState,
  effect: FileEffect,
): PartialWrite | undefined {
  if (!('offset' in effect) && effect.op !== 'resize') return undefined;
  const { id } = effect;
  const [a = 0, b = 0] = [before, after].map(
    (state) => [...state.values()].find((one) => one.id === id)?.content.size,
  );
  const sizes = [Math.min(a, b), Math.max(a, b)] as const;
  if (effect.op === 'resize') return { id, sizes, range: sizes };
  const is_shift = effect.op === 'collapse' || effect.op === 'insert';
  return { id, sizes, range: [effect.offset, is_shift ? Infinity : effect.offset + effect.length] };
}

/** Returns the first difference between an actor's directory `home` and its expected state. */
export function findDifference(
  home: string,
  listing: Listing,
  state: FileState,
  partial?: PartialWrite,
): string | undefined {
  const expected = [...state].filter(([path]) => `${path}/`.startsWith(`${home}/`));
  for (const path of listing.keys()) if (!state.has(path)) return `${path} should not exist`;
  const [found_names, expected_names] = [new Map<number, string>(), new Map<number, string>()];
  for (const [path, inode] of expected) {
    const entry = listing.get(path);
    if (entry === undefined) return `${path} is missing`;
    if (found_names.get(entry.id) !== expected_names.get(inode.id)) return `${path} has the wrong hard links`;
    found_names.set(entry.id, path);
    expected_names.set(inode.id, path);
    const difference = compareAttributes(entry, inode, partial?.id === inode.id ? partial : undefined);
    if (difference !== undefined) return `${path} has ${difference}`;
  }
  for (const [path, { id, content }] of expected) {
    const { bytes } = listing.get(path)!;
    const [start, end] = partial?.id === id ? partial.range : [0, 0];
    const offset =
      content.firstDifference(bytes, [0, start]) ?? content.firstDifference(bytes, [end, Infinity]);
    if (offset !== undefined) return `${path} has wrong bytes from offset ${offset} of ${bytes.length}`;
  }
  return undefined;
}

function compareAttributes(
  entry: Entry,
  inode: Inode,
  partial: PartialWrite | undefined,
): string | undefined {
  const { size } = inode.content;
  const [min, max] = partial?.sizes ?? [size, size];
  if (entry.kind !== inode.kind) return `type ${entry.kind} instead of ${inode.kind}`;
  if (entry.mode !== inode.mode) return `mode ${entry.mode.toString(8)} instead of ${inode.mode.toString(8)}`;
  if (entry.bytes.length < min || entry.bytes.length > max) {
    return `${entry.bytes.length} bytes instead of ${size}`;
  }
  if (inode.mtime_ms !== undefined && entry.mtime_ms !== inode.mtime_ms) {
    return `mtime ${entry.mtime_ms} instead of ${inode.mtime_ms}`;
  }
  return undefined;
}
