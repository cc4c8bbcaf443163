import type { AgentState } from '../../src/core/state/state.js';
import { PRESETS, type Bounds } from '../system/simulator/model-checker/bounds.js';
import { ModelChecker, type Result } from '../system/simulator/model-checker/model-checker.js';
import { SHIPPED } from '../system/simulator/model-checker/protocol.js';

type Agents = readonly AgentState[];

/** An intermediate state on the path to a violation that is too deep for an exhaustive search. */
export type Waypoint = (agents: Agents) => boolean;

/** Enough to detect any mutant after its last waypoint. */
const MAX_STATES = 50_000;

export function preset(name: string): Bounds {
  const bounds = PRESETS[name];
  if (bounds === undefined) throw new RangeError(name);
  return bounds;
}

/** Follows the shortest path through the waypoints, then explores from the last one. */
export function exploreAfter(bounds: Bounds, waypoints: readonly Waypoint[], protocol = SHIPPED): Result {
  const explorer = new ModelChecker(bounds, 'full', protocol);
  for (const wanted of waypoints) explorer.goTo(wanted);
  return explorer.run({ max_states: MAX_STATES });
}

export const leads = (agents: Agents, i: number): boolean => agents[i]?.proposer.term !== undefined;
export const knows = (agents: Agents, i: number): number => agents[i]?.learner.committed ?? 0;
