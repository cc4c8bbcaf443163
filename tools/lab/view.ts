import type { Packet } from './network.js';
import type { Names } from './names.js';
import type { NodeView } from './node-view.js';
import type { Passed } from './scenario.js';
import type { Violation } from './describe.js';

/** A read-only view of a cluster at one step of a scenario or recording. */
export interface View {
  /** The number of executed steps, and the total. */
  readonly at: number;
  readonly length: number;
  readonly now_ms: number;
  readonly names: Names;
  readonly agents: readonly NodeView[];
  /** The agents before the last step. */
  readonly before: readonly NodeView[];
  readonly packets: readonly Packet[];
  /** The messages that the last step discarded. */
  readonly lost: readonly Packet[];
  /** Disconnected agents and links. */
  readonly cuts: ReadonlySet<string>;
  readonly passed: readonly Passed[];
  /** The effects of the last step as sentences, and the violations that it caused. */
  readonly messages: readonly string[];
  readonly violations: readonly Violation[];
  /** The steps so far that caused a violation. */
  readonly breaks: readonly number[];
  /** Returns the value chosen at an entry, if this view can determine it. */
  chosenAt(entry: number): string | undefined;
  /** Advances one visible step. Returns false at the end. */
  forward(): boolean;
  back(): void;
  goTo(at: number): void;
}
