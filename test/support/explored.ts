import type { AgentState } from '../../src/core/state/state.js';
import { PRESETS, type Bounds } from '../simulator/model-checker/bounds.js';
import { ModelChecker, type Result } from '../simulator/model-checker/model-checker.js';
import { SHIPPED } from '../simulator/model-checker/protocol.js';

type Agents = readonly AgentState[];

/** A landmark on the way to a mistake that lies deep. */
export type Waypoint = (agents: Agents) => boolean;

/** More than any mistake needs to show behind its landmarks. */
const MAX_STATES = 50_000;

export function preset(name: string): Bounds {
  const bounds = PRESETS[name];
  if (bounds === undefined) throw new RangeError(name);
  return bounds;
}

/** What the explorer finds behind these landmarks, each on a shortest way from the one before. */
export function exploreAfter(bounds: Bounds, waypoints: readonly Waypoint[], protocol = SHIPPED): Result {
  const explorer = new ModelChecker(bounds, 'full', protocol);
  for (const wanted of waypoints) explorer.goTo(wanted);
  return explorer.run({ max_states: MAX_STATES });
}

export const leads = (agents: Agents, i: number): boolean => agents[i]?.proposer.term !== undefined;
export const knows = (agents: Agents, i: number): number => agents[i]?.learner.committed ?? 0;
