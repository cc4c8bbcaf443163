import type { AgentState } from '../core/state/state.js';
import { formatAddress } from '../core/types/address.js';
import type { Event } from '../core/types/event.js';
import { idOfAgent } from '../core/types/ids.js';
import { addressAt } from '../core/types/membership.js';
import type { Digest } from './digest.js';

/**
 * The inputs of the cores of some nodes: each initial state and every event since, in order. `replay.ts`
 * reproduces all their effects from it.
 */
export interface Recording extends Origin {
  readonly nodes: readonly RecordedNode[];
  readonly steps: readonly RecordedStep[];
}

/** Metadata of a recording. */
export interface Origin {
  /** The release that made it. Another release may produce different effects for the same events. */
  readonly release: string;
  /** When it was written, in ISO 8601. */
  readonly made: string;
  /** The human-readable reason for the recording. */
  readonly why: string;
  /** Whether user values are redacted. */
  readonly is_redacted: boolean;
}

export interface RecordedNode {
  /** Its address, as `HOST:PORT`. */
  readonly address: string;
  /** Creates a fresh copy of its initial state, because steps mutate the state. */
  readonly begin: () => AgentState;
}

/** One call of `step`, or a replacement of the state, for example after a restart. */
export type RecordedStep = RecordedEvent | RecordedState;

interface Moment {
  /** Index in `nodes`. */
  readonly node: number;
  /** Time since an arbitrary origin before the first step, shared by all nodes of the recording. */
  readonly at_ms: number;
}

export interface RecordedEvent extends Moment {
  readonly event: Event;
  /** The digests of the resulting effects. */
  readonly effects: readonly Digest[];
  /** The error message, if `step` threw. */
  readonly failure?: string;
}

export interface RecordedState extends Moment {
  /** Creates the state from which the node continues. */
  readonly begin: () => AgentState;
  /** The human-readable cause of the replacement. */
  readonly cause: string;
}

export function isEvent(step: RecordedStep): step is RecordedEvent {
  return 'event' in step;
}

/** The address that a node had when the cluster was founded or when it joined. */
export function addressOf({ config, learner }: AgentState): string {
  const { self, agents, joined = learner.membership } = config;
  const address = agents[self] ?? addressAt(joined, self);
  return address === undefined ? `member ${idOfAgent(self)}` : formatAddress(address);
}
