import type { ProgramMoved } from '../../cluster/program/program-status.js';
import { fieldsOf } from '../../common/tolerant-readers.js';

/** An event in a node's recent history. Members are identified by ID. */
export type NodeEvent =
  | { readonly kind: 'started' }
  /** The node became leader, `after_ms` after the last message from the previous leader. */
  | { readonly kind: 'took-over'; readonly from: number | null; readonly after_ms: number | null }
  /** The node became the primary of the managed program. The fields are as in `took-over`. */
  | ({ readonly kind: 'program-runs' } & ProgramMoved)
  | { readonly kind: 'gave-way'; readonly text: string }
  /** The leader has been unable to serve requests for several seconds; `serves` marks the recovery. */
  | { readonly kind: 'hindered'; readonly text: string }
  | { readonly kind: 'serves' }
  /** The leader lost (`silent`) or regained (`heard`) contact with a member. */
  | { readonly kind: 'silent'; readonly member: number }
  | { readonly kind: 'heard'; readonly member: number }
  /** The slowest flush, and the number of consecutive minutes with a slow flush if there were several. */
  | { readonly kind: 'slow-disk'; readonly flush_ms: number; readonly times?: number };

export type PastEvent = NodeEvent & { readonly ago_ms: number };

const isNumber = (value: unknown): value is number => typeof value === 'number';

/** Validators for each event kind. */
const KINDS: { readonly [Kind in NodeEvent['kind']]: (event: Readonly<Record<string, unknown>>) => boolean } =
  {
    started: () => true,
    'took-over': () => true,
    'program-runs': () => true,
    'gave-way': ({ text }) => typeof text === 'string',
    hindered: ({ text }) => typeof text === 'string',
    serves: () => true,
    silent: ({ member }) => isNumber(member),
    heard: ({ member }) => isNumber(member),
    'slow-disk': ({ flush_ms, times = 1 }) => isNumber(flush_ms) && isNumber(times),
  };

/** Reads an event of another member; undefined if it lacks a field, or is of an unknown kind. */
export function pastEvent(value: unknown): PastEvent | undefined {
  const event = fieldsOf(value);
  const { kind, ago_ms } = event;
  if (typeof kind !== 'string' || !isNumber(ago_ms) || !Object.hasOwn(KINDS, kind)) return undefined;
  return KINDS[kind as NodeEvent['kind']](event) ? (value as PastEvent) : undefined;
}
