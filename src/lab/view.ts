import type { Packet } from './network.js';
import type { Names } from './names.js';
import type { NodeView } from './node-view.js';
import type { Passed } from './scenario.js';
import type { Verdict } from './describe.js';

/** A cluster at some moment of its way, to be looked at. */
export interface View {
  /** How many steps have been taken, and how many there are. */
  readonly at: number;
  readonly length: number;
  readonly now_ms: number;
  readonly names: Names;
  readonly agents: readonly NodeView[];
  /** The agents before the last step. */
  readonly before: readonly NodeView[];
  readonly letters: readonly Packet[];
  /** Agents and links that are cut. */
  readonly cuts: ReadonlySet<string>;
  readonly passed: readonly Passed[];
  /** What the last step has brought about, in sentences, and what it has broken. */
  readonly news: readonly string[];
  readonly justBroken: readonly Verdict[];
  /** After which steps something was broken, as far as one has been. */
  readonly breaks: readonly number[];
  /** What is chosen at an entry, as far as can be told from here. */
  chosenAt(entry: number): string | undefined;
  /** Returns whether there was anything left to come. */
  forward(): boolean;
  back(): void;
  goTo(at: number): void;
}
