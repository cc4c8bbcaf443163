/**
 * The identifier of a `Condition`. Codes are exchanged between nodes, so a released code keeps its meaning.
 */
export const CONDITION_CODES = [
  // The node and its volume.
  'stopping',
  'witness',
  'disk-full',
  'connection-limit',
  // The cluster.
  'rejected',
  'isolated',
  'too-slow',
  'no-quorum',
  'no-leader',
  'leader-not-ready',
  'catching-up',
  'snapshot-receiving',
  'demoted',
  'backup-behind',
  'awaiting-voter',
  'no-time',
  // The application, or the replica process of a managed program.
  'app-missing',
  'app-starting',
  'app-crashing',
  'app-saving',
  'app-hanging',
  'app-diverged',
  'app-unverified',
  'app-standby',
  'app-reloading',
  'app-snapshot-missing',
  // The managed program. `program-stopped` has no known cause, and `program-failed` has one.
  'program-stopped',
  'program-failed',
  'program-blocked',
  'volume-failed',
  // Further reasons why a node cannot be the program's primary.
  'keep-mismatch',
  'program-missing',
  'foreign-copy',
  'checkout-failed',
  'checkout-incomplete',
  'epoch-unreadable',
  'capture-blocked',
  'restart-loop',
  'data-elsewhere',
  // A peer's condition whose code this release does not know.
  'unknown',
] as const;

export type ConditionCode = (typeof CONDITION_CODES)[number];

/** A reason why a node cannot perform an `Activity`. Decisions use `code`; `text` is only displayed. */
export interface Condition {
  readonly code: ConditionCode;
  readonly text: string;
  readonly suggestion?: Suggestion;
  /** Replaces `text` in greetings, where its commands would be cut off. */
  readonly brief?: string;
}

/** Returns the condition for a check that yields a text only if it fails. */
export function conditionIf(code: ConditionCode, text: string | undefined): Condition | undefined {
  return text === undefined ? undefined : { code, text };
}

/** Whether the other voters continue without this node (`isolation.ts`). */
export function isExclusion(condition: Condition | undefined): boolean {
  return condition?.code === 'isolated' || condition?.code === 'too-slow';
}

/** The parts of a text that ends with a command, for a display that shows the command separately. */
export interface Suggestion {
  readonly text: string;
  /** The arguments of `paxosd`. */
  readonly command: string;
}

/**
 * - `serve`: respond to a request promptly.
 * - `lead`: be the successor in a leadership transfer, and count as a replacement in `may_fail`.
 * - `stay-leader`: keep the leadership although another member is eligible.
 * - `promote`: become the primary of the managed program.
 */
export type Activity = 'serve' | 'lead' | 'stay-leader' | 'promote';

export interface BlockingCondition extends Condition {
  readonly blocks: readonly Activity[];
}

/** Returns the first condition that blocks `activity`. */
export function blocking(
  conditions: readonly BlockingCondition[],
  activity: Activity,
): Condition | undefined {
  return conditions.find(({ blocks }) => blocks.includes(activity));
}

/** Appends a command to `text` as an alternative remedy. */
export function suggesting(text: string, command: string): Required<Pick<Condition, 'text' | 'suggestion'>> {
  return { text: `${text}, or type: paxosd ${command}`, suggestion: { text, command } };
}
