/** The ways to resume the service when no node has the active application version, safest first. */
import type { CommandLine } from '../../cluster/members/commands.js';
import { list } from '../../common/english-list.js';
import type { Entry } from '../../core/types/ids.js';

export type Remedy =
  /** An absent member may have the active version, a later snapshot or the missing digests. */
  | { readonly kind: 'start-members'; readonly members: readonly number[] }
  /** A member without a vote still runs the active version, so its reads may reveal further results. */
  | { readonly kind: 'upgrade-members'; readonly members: readonly number[] }
  | {
      readonly kind: 'start-old';
      readonly version: string;
      /** The version may be one that crashes at this entry. */
      readonly unless_crashed_at?: Entry;
      /** No response of that version is known for this later entry, so it may not get past it. */
      readonly may_stop_at?: Entry;
    }
  | { readonly kind: 'declare-equal'; readonly version: string; readonly last_skip_at?: Entry | undefined }
  | { readonly kind: 'rewrite'; readonly entry: Entry; readonly command: string };

export interface Outage {
  readonly active_version: string;
  /** The first entry that the new version cannot confirm. */
  readonly entry: Entry;
  /** The ids of the unreachable members whose reports are needed. */
  readonly absent: readonly number[];
  /** The ids of such members that have no vote and run the active version. */
  readonly outdated: readonly number[];
  /** Whether a response of the new version is known to differ. */
  readonly differs: boolean;
  /** Whether the active version is not known to have responded to `entry`. */
  readonly may_have_crashed: boolean;
  /** The first request for which no response of the active version is known. */
  readonly unanswered: Entry | undefined;
  /** The entry that recorded the last skip, if there was one. */
  readonly last_skip_at: Entry | undefined;
  readonly command: CommandLine;
}

export function remediesFor(outage: Outage): Remedy[] {
  const { active_version: version, entry, absent, outdated, differs, may_have_crashed, command } = outage;
  const remedies: Remedy[] = absent.length > 0 ? [{ kind: 'start-members', members: absent }] : [];
  if (outdated.length > 0) remedies.push({ kind: 'upgrade-members', members: outdated });
  const { unanswered } = outage;
  const proviso = may_have_crashed
    ? { unless_crashed_at: entry }
    : unanswered !== undefined && { may_stop_at: unanswered };
  remedies.push({ kind: 'start-old', version, ...proviso });
  // Under the old name, the same difference would only be detected again.
  if (!differs) remedies.push({ kind: 'declare-equal', version, last_skip_at: outage.last_skip_at });
  remedies.push({ kind: 'rewrite', entry, command: command(`rewrite ${entry}`) });
  return remedies;
}

/** Completes a sentence that advises starting the active version. */
export function crashProviso(remedy: Remedy & { readonly kind: 'start-old' }): string {
  const { unless_crashed_at, may_stop_at } = remedy;
  if (unless_crashed_at !== undefined) return `, unless it crashed at entry ${unless_crashed_at}`;
  if (may_stop_at === undefined) return '';
  return (
    `. If it hangs or crashes at entry ${may_stop_at}, stop all nodes with SIGTERM or Ctrl-C before you ` +
    'replace its files, so that it saves the state before that entry'
  );
}

/**
 * Precedes the advice to run another program under the name of the active version. A node that lacks a skip would
 * execute the skipped request if that program survives it, and a stale read would show the result.
 */
export function skipProviso(last_skip_at: Entry | undefined): string {
  if (last_skip_at === undefined) return '';
  return `wait until every member has received entry ${last_skip_at}, which records the last skip, and then `;
}

export function describeRemedy(remedy: Remedy): string {
  switch (remedy.kind) {
    case 'start-members':
      return `Start member ${list(remedy.members)} again`;
    case 'upgrade-members':
      return `Restart member ${list(remedy.members)} with this version`;
    case 'start-old':
      return `Start one member with version ${remedy.version}${crashProviso(remedy)}`;
    case 'declare-equal':
      return `If this version handles all earlier requests like that one, ${skipProviso(remedy.last_skip_at)}restart all members with --app-version ${remedy.version}`;
    case 'rewrite':
      return (
        `Let this version change the results from entry ${remedy.entry} on, without making ` +
        `the calls of those requests: ${remedy.command}`
      );
  }
}

export function describeRemedies(remedies: readonly Remedy[]): string {
  const steps = remedies.map((remedy, i) => `(${i + 1}) ${describeRemedy(remedy)}`);
  return `Choose one remedy, safest first: ${steps.join('; ')}`;
}
