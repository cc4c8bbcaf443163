import type { Handover } from '../../cluster/members/handover.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Time } from '../../common/time.js';
import type { AgentState } from '../../core/state/state.js';
import type { VersionChange } from '../../core/types/app-version.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { indexOf } from '../../core/types/membership.js';
import type { AuditReport } from '../../core/types/message.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { damageOf, fingerprintOf } from '../../snapshots/fingerprint/fingerprint.js';
import type { ChildApplication } from '../runtime/child-application.js';

/** Reads saved files. The simulator replaces it. */
export interface FileInspector {
  readonly fingerprintOf: typeof fingerprintOf;
  readonly damageOf: typeof damageOf;
}

/** The components of the node that audits use. */
export interface AuditParts {
  readonly state: AgentState;
  readonly application: ChildApplication;
  readonly snapshots: NodeSnapshots;
  readonly note: ApplicationMetadata;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll'>;
  readonly handover: Pick<Handover, 'isEligible' | 'forceTransfer' | 'is_in_progress'>;
  readonly inspector: FileInspector;
  /** Whether a cutover, a close or a stop is in progress, which no audit may delay. */
  readonly isUpgrading: () => boolean;
  /** Fetches a snapshot of entry `least` or later. */
  readonly copy: (least: Entry, from: AgentIndex) => Promise<void>;
  /** Records the digests of all responses that this node has sent. */
  readonly recordResponses: () => void;
  readonly propose: (change: VersionChange) => void;
  readonly time: Time;
  readonly randomHex: (bytes: number) => string;
  readonly log: Log;
}

export interface PeerAudit extends AuditReport {
  readonly member: AgentIndex;
}

/** The reports of the other reachable members that take part in audits. */
export function peerAudits({ state, peers }: Pick<AuditParts, 'state' | 'peers'>): PeerAudit[] {
  return state.learner.membership.members.map(indexOf).flatMap((member) => {
    if (member === state.config.self) return [];
    const { is_present, audit } = peers.peerState(member);
    return is_present && audit !== undefined ? { ...audit, member } : [];
  });
}

/** See `Finding.basis`. States are comparable only under the same one. */
export function basisOf({ learner }: AgentState): Entry {
  return entryOf(Math.max(learner.active_version?.at ?? 0, learner.skips.at(-1)?.at ?? 0));
}

/** Records a result in the background. If that fails, the next start merely assumes less. */
export function storeResult(
  { note, log }: AuditParts,
  change: Parameters<ApplicationMetadata['keep']>[0],
): void {
  note.keep(change).catch((error: unknown) => {
    log('warn', 'app-state-file', `cannot record the result of an audit: ${describeError(error)}`);
  });
}
