/** Why a state is not compared, in the words that the status and `paxosd audit` share. */
import type { UncomparedReason } from '../../../app/audit/status.js';
import { list } from '../../../common/english-list.js';

/** Adds the reasons that a node cannot report about itself. */
export type Omission = UncomparedReason | 'unreachable' | 'unsupported' | 'standby' | 'interrupted';

/** Each follows a colon, and ends with the remedy if there is one. */
export const OMISSIONS: Readonly<Record<Omission, string>> = {
  'leader-only': 'only the leader runs the application. To run it on every node, use --app-on all',
  'no-save': 'the application does not support snapshots. Add save and load',
  alone: 'an audit needs two nodes that run the active version of the application',
  unable: 'the application is not running, is being upgraded, fails to save, or lacks the disk space',
  'slow-save': 'the leader’s save would delay clients. To compare it anyway, run "paxosd audit"',
  bytes:
    'the snapshots have different bytes. The states may have diverged, or the application saves in a varying ' +
    'order. To tell which, supply a digest',
  unreachable: 'no report has arrived',
  unsupported: 'audits need --app, and paxosd 2.0.0 or later',
  standby: 'the application’s version is not the active one',
  interrupted: 'a change of the leader or of the version has interrupted the audit. Try again',
};

/** Formats `node 1` or `nodes 1 and 2`. */
export function nodesText(ids: readonly number[]): string {
  return `${ids.length === 1 ? 'node' : 'nodes'} ${list(ids)}`;
}

export function entryText(entry: number): string {
  return `entry ${entry.toLocaleString('en')}`;
}
