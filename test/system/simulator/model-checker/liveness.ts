import type { AgentState } from '../../../../src/core/state/state.js';
import { cloneAgent } from './clone.js';
import type { ModelChecker } from './model-checker.js';
import { FairRun } from './fair-run.js';
import type { Protocol } from './protocol.js';

export interface LivenessResult {
  /**
   * Number of distinct cluster states from which a fair run was tried. Messages in flight are lost, so they
   * do not distinguish states.
   */
  readonly tried: number;
  /** Total number of such states. */
  readonly distinct: number;
  readonly longest_ms: number;
  readonly seconds: number;
  /** Indices of the states from which no leader was elected or nothing was chosen. */
  readonly stuck: readonly number[];
}

/** The check stops after this many stuck states. */
const MAX_STUCK = 100;

/**
 * Tries a fair run from all distinct explored states, or from `sample` of them spread evenly over the order
 * of discovery.
 */
export function checkLiveness(
  checker: ModelChecker,
  protocol: Protocol,
  { sample = Infinity, max_seconds = Infinity }: { sample?: number; max_seconds?: number } = {},
): LivenessResult {
  const began_ms = performance.now();
  const seconds = (): number => (performance.now() - began_ms) / 1000;
  const distinct = distinctStates(checker);
  const every = Math.max(1, distinct.length / sample);
  const stuck: number[] = [];
  let tried = 0;
  let longest_ms = 0;
  for (let at = 0; at < distinct.length && stuck.length < MAX_STUCK; at += every) {
    if (seconds() > max_seconds) break;
    const index = distinct[Math.floor(at)] as number;
    tried++;
    const took_ms = new FairRun(clusterAt(checker, index, protocol), protocol).run();
    if (took_ms === undefined) stuck.push(index);
    else longest_ms = Math.max(longest_ms, took_ms);
  }
  return { tried, distinct: distinct.length, longest_ms, seconds: seconds(), stuck };
}

/** The first state of each class that differs in more than the messages in flight. */
function distinctStates(checker: ModelChecker): number[] {
  const seen = new Set<string>();
  const first: number[] = [];
  for (let index = 0; index < checker.states.size; index++) {
    const key = checker.coresOf(index).join();
    if (seen.has(key)) continue;
    seen.add(key);
    first.push(index);
  }
  return first;
}

/** The agents of a state, ready to run. Doomed agents have crashed and recovered. */
export function clusterAt(checker: ModelChecker, index: number, protocol: Protocol): AgentState[] {
  return checker.coresOf(index).map((id) => {
    const { live, disk, doomed } = checker.cores.get(id);
    if (!doomed || disk === undefined) return cloneAgent(live);
    const back = cloneAgent(disk);
    protocol.step(back, { type: 'start' });
    return back;
  });
}
