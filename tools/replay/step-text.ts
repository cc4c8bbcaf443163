import type { AgentState } from '../../src/core/state/state.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import { printable, type Log } from '../../src/common/logging.js';
import { kindOf, type Digest } from '../../src/recording/digest.js';
import { isEvent, type RecordedStep } from '../../src/recording/recording.js';
import type { Replayed } from './replay.js';
import { traceEffect, traceEvent } from '../../src/driver/trace.js';

/** Formats a step as in the debug log: the event, then its effects, indented. */
export function linesOfStep({ step, effects, failure }: Replayed): string[] {
  const input = isEvent(step) ? linesOfEvent(step.event) : [`state replaced: ${step.cause}`];
  const failed = failure === undefined ? [] : [`fails: ${failure.message}`];
  return [...input, ...[...effects.map(lineOfEffect), ...failed].map((line) => `  ${line}`)].map((line) =>
    printable(line),
  );
}

/** Formats a step's index, time and node. */
export function headOfStep(
  index: number,
  { node, at_ms }: RecordedStep,
  began_ms: number,
  names: readonly string[],
): string {
  const seconds = ((at_ms - began_ms) / 1000).toFixed(4);
  return `step ${index}, ${seconds} s${names.length > 1 ? `, node ${names[node] ?? node}` : ''}`;
}

function linesOfEvent(event: Event): string[] {
  const lines = collect((log) => traceEvent(log, event));
  return lines.length > 0 ? lines : [lineOfPlain(event)];
}

export function lineOfEffect(effect: Effect): string {
  return collect((log) => traceEffect(log, effect))[0] ?? lineOfPlain(effect);
}

/** Describes a recorded effect, of which only a digest is stored. */
export function lineOfDigest(digest: Digest | undefined): string {
  return digest === undefined
    ? 'nothing more'
    : `${kindOf(digest)}, with different values or at a different position`;
}

function collect(trace: (log: Log) => void): string[] {
  const lines: string[] = [];
  trace((_level, _code, text, details = {}) => {
    lines.push([text, ...Object.entries(details).map(([name, value]) => `${name}=${value}`)].join(' '));
  });
  return lines;
}

/** Fallback for events and effects that the debug log omits. */
function lineOfPlain(data: { readonly type: string }): string {
  const figures = Object.entries(data).flatMap(([name, held]: [string, unknown]) => {
    const is_plain = typeof held === 'string' || typeof held === 'number' || typeof held === 'boolean';
    return is_plain && name !== 'type' ? [`${name}=${held}`] : [];
  });
  return [data.type, ...figures].join(' ');
}

/** Steps and the debug log number agents from 0; member ids start at 1. */
function nodeLabel(agent: number): string {
  return `agent ${agent} (member ${agent + 1})`;
}

/** Summarizes an agent's state in one line. */
export function lineOfState({ acceptor, learner, proposer, election }: AgentState): string {
  const { term, candidate } = proposer;
  const leads =
    term !== undefined
      ? `leads at round ${term.round}`
      : candidate !== undefined
        ? `is a candidate at round ${candidate.round}`
        : election.leader === undefined
          ? 'knows no leader'
          : `follows ${nodeLabel(election.leader)}`;
  const owner = acceptor.promised.owner === undefined ? '' : ` to ${nodeLabel(acceptor.promised.owner)}`;
  return (
    `${leads}; promised round ${acceptor.promised.round}${owner}; accepted up to entry ${acceptor.length - 1}; ` +
    `chosen below ${learner.committed}`
  );
}
