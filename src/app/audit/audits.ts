/**
 * Compares the state of a node's application with those of the other members, and repairs it
 * (docs/design/audits.md). This class polls the components, and exchanges their state in the greetings:
 *
 *     Coordinator    on the leader: announces each audit, and its verdict (`judge`, `isAuditDue`)
 *     Participant    saves a draft, and compares its fingerprint with the reference
 *     Repair         rebuilds or replaces a state that differs (`nextRepairStep`)
 *     Sampler        saves the drafts for both
 *
 * The application and the snapshots see it as `Auditor` and `SnapshotAudits`.
 *
 * Invariant: `verified_to` advances only when two members have had equal fingerprints at that entry.
 */
import type { Condition } from '../../cluster/conditions/condition.js';
import type { Rewritten } from '../../cluster/member-requests.js';
import type { SnapshotAudits } from '../../cluster/snapshots/snapshot-audits.js';
import { ConditionWaiter } from '../../common/condition-waiter.js';
import { knownLeader } from '../../core/liveness/election.js';
import { runsActiveVersion } from '../../core/state/versions.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import type { AnnouncedAudit, AuditReport } from '../../core/types/message.js';
import type { Auditor } from '../runtime/auditor.js';
import { NOTHING_TO_REWRITE } from '../upgrade/versions.js';
import { Coordinator, type AuditOutcome } from './coordinator.js';
import { entryOfDoubt } from './doubt.js';
import type { Comparison } from './fingerprint-text.js';
import { Participant, type DraftUse } from './participant.js';
import { basisOf, peerAudits, storeResult, type AuditParts } from './parts.js';
import { Repair } from './repair.js';
import { Sampler, type Sample } from './sampler.js';
import { SpareDraft } from './spare-draft.js';
import type { AuditStatus, UncomparedReason } from './status.js';

const POLL_MS = 500;

/** The poll interval during an audit or a repair. */
const FAST_POLL_MS = 20;

/** After this many audits without a comparison, a node requests no more, and saves its snapshots unverified. */
const MAX_MISSES = 3;

/** A backup waits this long for an audit. */
const BACKUP_WAIT_MS = 5_000;

/** `paxosd rewrite` waits this long for its entry. */
const REWRITE_WAIT_MS = 3_000;

export class Audits implements Auditor, SnapshotAudits {
  readonly #sampler: Sampler;
  readonly #coordinator: Coordinator;
  readonly #participant: Participant;
  readonly #repair: Repair;
  readonly #spare: SpareDraft;
  readonly #waiter: ConditionWaiter;
  verified_to: Entry;
  #cancel: (() => void) | undefined;
  #is_fast = false;
  #is_polling = false;
  /** Whether the current process has yet to be compared. */
  #wants_audit = false;
  /** Whether the backup needs a snapshot. */
  #wants_snapshot = false;
  /** The number of audits in which this node was compared. */
  #comparisons = 0;
  /** The last audit whose verdict this node has seen. */
  #decided: AnnouncedAudit | undefined;
  /** Whether that audit has verified a snapshot which this node did not have yet. */
  #may_fetch = false;
  #equal: { readonly entry: Entry; readonly at_ms: number } | undefined;
  #has_unequal_bytes = false;
  /** Whether the application was rebuilt because it failed to save, and has not saved since. */
  #has_rebuilt_to_save = false;
  /** The last report's fields on which the other members act. */
  #greeted = '';

  constructor(private readonly parts: AuditParts) {
    this.verified_to = parts.note.verified_to;
    this.#waiter = new ConditionWaiter(parts.time.after);
    const sampler = new Sampler(parts);
    this.#sampler = sampler;
    this.#spare = new SpareDraft(parts);
    this.#repair = new Repair(parts, {
      sampler,
      shortenReplay: () => this.#retainSpare(),
      verifiedTo: () => this.verified_to,
      hasAllVotes: () => this.#coordinator.has_all_votes,
      onChange: () => this.#onDoubtChange(),
    });
    this.#participant = new Participant(parts, {
      sampler,
      spare: this.#spare,
      announced: () => this.#announced,
      onDifference: (sample, verdict) => this.#onDifference(sample, verdict),
      onCompared: (comparison, verdict) => this.#onCompared(comparison, verdict),
      onRetained: (verdict) => this.#onRetained(verdict),
      onSaveFailed: (verdict) => this.#onSaveFailed(verdict),
    });
    this.#coordinator = new Coordinator(parts, {
      own: () => ({ ...this.report, member: parts.state.config.self }),
      canSave: () => this.#can_save,
      isUnchecked: () => this.#repair.is_unchecked,
      takePart: (announced) => this.#participant.takePart(announced),
    });
  }

  get #leads(): boolean {
    return this.parts.state.proposer.term !== undefined;
  }

  get #leader_report(): AuditReport | undefined {
    const { state, peers } = this.parts;
    const leader = this.#leads ? undefined : knownLeader(state);
    return leader === undefined ? undefined : peers.peerState(leader).audit;
  }

  get #announced(): AnnouncedAudit | undefined {
    return this.#leads ? this.#coordinator.announced : this.#leader_report?.announced;
  }

  /** Whether the application could save a draft now. One whose `save` keeps failing is not asked again and again. */
  get #can_save(): boolean {
    const { state, application, snapshots, isUpgrading } = this.parts;
    if (!application.is_everywhere || !application.can_save_draft || !application.has_started) return false;
    if (application.save_failure !== undefined || application.snapshot_fault !== undefined) return false;
    const is_rebuilding =
      this.#repair.doubt?.stage === 'rebuilding' || this.#repair.finding?.stage === 'rebuilding';
    const can_store = snapshots.drafts.has_room && !state.learner.is_membership_ahead;
    return runsActiveVersion(state) && !is_rebuilding && can_store && !isUpgrading();
  }

  get #is_able(): boolean {
    return this.#can_save && !(this.#leads && this.#coordinator.isSlow(this.#participant.part));
  }

  get report(): AuditReport {
    const { application, snapshots } = this.parts;
    const { announced } = this.#coordinator;
    const { part } = this.#participant;
    const { doubt } = this.#repair;
    const is_able = this.#is_able;
    return {
      is_able,
      applied: entryOf(application.applied ?? 0),
      wants: is_able && this.#participant.misses < MAX_MISSES ? this.#wants : '',
      offer: this.#leads && this.#repair.mayOffer(snapshots.newest) ? snapshots.newest : entryOf(0),
      ...(announced && { announced }),
      ...(part && { part }),
      ...(doubt && { doubt }),
    };
  }

  get #wants(): string {
    // The draft that it has may become the snapshot.
    if (this.#participant.is_busy) return '';
    const is_due = this.#wants_snapshot || this.parts.snapshots.drafts.wantsSnapshot();
    if (is_due && this.#repair.doubt === undefined) return 'snapshot';
    return this.#wants_audit ? 'audit' : '';
  }

  start(): void {
    this.#refreshSetAside();
    this.#schedule();
  }

  get #needs_fast_poll(): boolean {
    const is_active = this.#participant.is_busy || this.#announced?.is_decided === false;
    return is_active || this.#repair.doubt?.stage === 'rebuilding' || this.#repair.is_replaying;
  }

  #schedule(): void {
    const is_fast = this.#needs_fast_poll;
    this.#is_fast = is_fast;
    this.#cancel?.();
    this.#cancel = this.parts.time.atNextTick(is_fast ? FAST_POLL_MS : POLL_MS, () => {
      if (!is_fast && this.parts.snapshots.set_aside.states.length > 0) this.#refreshSetAside();
      this.#poll();
      this.#schedule();
    });
  }

  #refreshSetAside(): void {
    // An unreadable directory is reported by the snapshots, and the last list remains.
    this.parts.snapshots.set_aside.refresh().catch(() => undefined);
  }

  #poll(): void {
    if (this.#is_polling || this.#cancel === undefined) return;
    this.#is_polling = true;
    try {
      this.#coordinator.poll(this.#repair.doubt === undefined && !this.#repair.is_replaying);
      this.#follow();
      this.#participant.poll();
      this.#sampler.poll();
      this.#repair.poll();
      this.#spare.poll();
      this.#storeVerified();
      this.#waiter.poll();
      this.#greetIfChanged();
      if (!this.#is_fast && this.#needs_fast_poll) this.#schedule();
    } finally {
      this.#is_polling = false;
    }
  }

  /** Acts on the leader's announcement. */
  #follow(): void {
    const announced = this.#announced;
    if (announced === undefined) return;
    if (announced.is_decided && announced.id !== this.#decided?.id) {
      this.#decided = announced;
      this.#may_fetch = announced.is_verified && this.parts.snapshots.newest < announced.entry;
      this.#coordinator.onVerdict(announced);
    }
    if (this.#leads || announced.is_decided || announced.id === this.#participant.part?.id) return;
    const is_in_time = (this.parts.application.next ?? 0) <= announced.entry;
    if (this.#can_save && is_in_time) this.#participant.takePart(announced);
    else this.#participant.decline(announced);
  }

  #greetIfChanged(): void {
    const { wants, offer, doubt, part } = this.report;
    const text = JSON.stringify([wants, offer, doubt, part?.id]);
    if (text === this.#greeted) return;
    this.#greeted = text;
    this.parts.peers.greetAll();
  }

  /** A write is needed only when a further snapshot has become verified, so an idle node makes none. */
  #storeVerified(): void {
    const { snapshots, note } = this.parts;
    const { entry = entryOf(0), id } = this.#decided ?? {};
    // A node that has not saved in that audit may have fetched the snapshot from one that has.
    const has_arrived = this.#may_fetch && snapshots.newest === entry && !snapshots.is_newest_own;
    const is_fetched = has_arrived && this.#participant.part?.id !== id;
    if (is_fetched && !note.has_borrowed && entry > this.verified_to) this.verified_to = entry;
    const newest = snapshots.kept.findLast((saved) => saved <= this.verified_to) ?? entryOf(0);
    if (newest > note.verified_to) storeResult(this.parts, { verified_to: newest });
  }

  #onRetained({ entry }: AnnouncedAudit): void {
    if (this.parts.note.has_borrowed && entry <= this.verified_to) {
      storeResult(this.parts, { has_borrowed: undefined });
    }
  }

  async #retainSpare(): Promise<void> {
    const entry = await this.#spare.retain();
    if (entry !== undefined && entry > this.verified_to) this.verified_to = entry;
  }

  #onDifference(sample: Sample, verdict: AnnouncedAudit | undefined): void {
    const before = this.#repair.doubt;
    this.#repair.onDifference(sample, verdict);
    // The leader retains a draft for this node only once it knows of the need.
    this.#wants_audit = before?.needs_state !== true && this.#repair.doubt?.needs_state === true;
  }

  #onCompared(comparison: Comparison, verdict: AnnouncedAudit): DraftUse {
    const { application, snapshots, time } = this.parts;
    const { entry, has_difference } = verdict;
    const is_verified = comparison === 'equal' && verdict.is_verified;
    const was_in_doubt = this.#repair.doubt !== undefined;
    this.#comparisons++;
    this.#wants_audit = false;
    this.#has_rebuilt_to_save = false;
    this.#has_unequal_bytes = !is_verified && !has_difference && this.#countFingerprints(verdict) >= 2;
    if (!this.#repair.onCompared(comparison, verdict)) return 'none';
    const is_agreed = is_verified || this.#has_unequal_bytes;
    if (is_agreed) this.#repair.onAgreed(entry, is_verified ? verdict.reference : '');
    const is_retained = this.#retains(verdict, is_verified, was_in_doubt);
    if (is_verified) {
      application.answers.reset();
      // A snapshot that an idle node saves at this entry later may contain an edit.
      const has_snapshot = is_retained || snapshots.newest >= entry;
      this.verified_to = entryOf(Math.max(this.verified_to, has_snapshot ? entry : entry - 1));
      this.#equal = { entry, at_ms: time.now_ms() };
    }
    if (is_retained) return 'snapshot';
    return is_verified ? 'spare' : 'none';
  }

  #retains(verdict: AnnouncedAudit, is_verified: boolean, was_in_doubt: boolean): boolean {
    const { snapshots, note } = this.parts;
    const { entry, has_difference } = verdict;
    // A repair could otherwise start only from another member's snapshot, which it cannot verify.
    if (is_verified && (note.has_borrowed || snapshots.newest === 0)) return true;
    if (snapshots.newest >= entry && !was_in_doubt) return false;
    // After a difference, a snapshot that a member has fetched or saved earlier may be wrong.
    if (is_verified && (has_difference || was_in_doubt)) return true;
    if (this.#leads && this.#repair.mayOffer(entry)) return true;
    return !has_difference && (this.#wants_snapshot || snapshots.drafts.wantsSnapshot(verdict.is_snapshot));
  }

  #countFingerprints({ id }: AnnouncedAudit): number {
    const parts = [this.#participant.part, ...peerAudits(this.parts).map(({ part }) => part)];
    return parts.filter((part) => part?.id === id && part.fingerprint !== '').length;
  }

  /** A damaged database often cannot be saved at all. The others have the state, so replacing it loses nothing. */
  #onSaveFailed({ is_verified }: AnnouncedAudit): void {
    const { application, snapshots, log } = this.parts;
    if (!is_verified || this.#has_rebuilt_to_save || snapshots.newest === 0) return;
    this.#has_rebuilt_to_save = true;
    const text =
      'the application fails to save a state that other nodes can save; rebuilding it from a snapshot and the log';
    log('warn', 'app-damaged', text);
    application.discardState();
  }

  #onDoubtChange(): void {
    const stage = this.#repair.doubt?.stage;
    if (stage === 'rebuilding') this.#participant.cancel();
    this.#wants_audit = stage !== 'rebuilding' && stage !== 'adopted';
    if (this.#cancel !== undefined) this.#schedule();
  }

  /** Call after each batch of events. On a leader, clients wait while the sampler does. */
  handled(): void {
    this.#sampler.poll();
  }

  /** Call after each greeting from a member. */
  onGreeting(from: AgentIndex): void {
    const { state, peers } = this.parts;
    const { audit } = peers.peerState(from);
    if (audit === undefined) return;
    const is_leader = from === knownLeader(state);
    if (is_leader) this.#repair.onOffer(audit.offer, from);
    const is_new = is_leader && audit.announced !== undefined && audit.announced.id !== this.#decided?.id;
    const is_open = this.#announced?.is_decided === false;
    const is_request = this.#leads && (audit.wants !== '' || audit.doubt !== undefined);
    if (is_new || is_open || is_request || audit.offer > 0) this.#poll();
  }

  /** Implements `paxosd audit` on the leader. Resolves to the reason if no audit is possible. */
  async demand(): Promise<AuditOutcome | UncomparedReason | 'interrupted'> {
    const outcome = this.#coordinator.demand();
    this.#poll();
    return (await outcome) ?? this.#whyUncompared() ?? 'interrupted';
  }

  /** Implements `paxosd rewrite` for the active version. Resolves to an error message if it is refused. */
  async rewrite(entry: Entry): Promise<Rewritten | string> {
    const { state, application } = this.parts;
    const { doubt, differs_at, undecided_at } = this.#repair;
    const at = differs_at ?? undecided_at;
    if (at === undefined) return NOTHING_TO_REWRITE;
    if (doubt?.stage === 'rebuilding') {
      return "the leader's application is being rebuilt; try again when it has finished";
    }
    if (entry !== at) return `nothing was changed: the divergence begins at entry ${at}`;
    const version = application.version ?? state.learner.active_version?.version;
    if (version === undefined) return 'the application has no version; restart the nodes with --app-version';
    if (doubt === undefined) {
      await this.#repair.trustReplay();
      return { version, different: 0, is_rebuilding: true };
    }
    const basis = basisOf(state);
    const isLogged = (): boolean => basisOf(state) > basis;
    // The core drops the proposal during a leadership transfer, or while the same one is pending.
    const isOver = (): boolean => {
      if (isLogged() || !this.#leads || this.#repair.differs_at !== entry) return true;
      this.#repair.rewrite(entry);
      return false;
    };
    await this.#waiter.waitFor(isOver, REWRITE_WAIT_MS);
    return isLogged() ? { version, different: 0 } : 'the rewrite was not committed in time; try again';
  }

  #whyUncompared(): UncomparedReason | undefined {
    const { application } = this.parts;
    if (application.features.lacks_save === true) return 'no-save';
    if (this.parts.state.learner.membership.members.length === 1) return 'alone';
    if (!application.is_everywhere) return 'leader-only';
    if (!this.#can_save) return 'unable';
    if (!peerAudits(this.parts).some(({ is_able }) => is_able)) return 'alone';
    if (!this.#is_able) return 'slow-save';
    if (!this.is_available) return 'alone';
    return this.#has_unequal_bytes ? 'bytes' : undefined;
  }

  get status(): AuditStatus {
    const { snapshots, time } = this.parts;
    const { doubt, finding, undecided_at, postponed_at, repairs } = this.#repair;
    const equal = this.#equal;
    return {
      equal:
        equal === undefined ? null : { entry: equal.entry, age_ms: Math.round(time.now_ms() - equal.at_ms) },
      uncompared: this.#whyUncompared() ?? null,
      doubt:
        doubt === undefined
          ? null
          : {
              stage: finding?.stage ?? (doubt.stage as NonNullable<AuditStatus['doubt']>['stage']),
              entry: entryOfDoubt(doubt),
              is_response: doubt.is_response || (finding?.stage === 'adopted' && finding.result === ''),
              detail: finding?.detail ?? '',
            },
      undecided_at: undecided_at ?? null,
      postponed_at: postponed_at ?? null,
      set_aside: snapshots.set_aside.states,
      repairs,
    };
  }

  async stop(): Promise<void> {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#coordinator.stop();
    this.#waiter.stop();
    await Promise.all([this.#participant.stop(), this.#repair.stop()]);
    await this.#spare.discard();
    this.#sampler.stop();
  }

  /* --- Auditor ------------------------------------------------------------------------------------------ */

  get limit(): Entry | undefined {
    return this.#repair.limit ?? this.#sampler.limit;
  }

  get has_finding(): boolean {
    const { finding, is_replaying, is_condemned } = this.#repair;
    return finding !== undefined || is_replaying || is_condemned;
  }

  get is_condemned(): boolean {
    return this.#repair.is_condemned;
  }

  get is_conceding(): boolean {
    return this.#repair.is_conceding;
  }

  get differs_at(): Entry | undefined {
    return this.#repair.differs_at;
  }

  get condition(): Condition | undefined {
    return this.#repair.condition;
  }

  get base(): Entry | undefined {
    return this.#repair.base;
  }

  onAttached(): void {
    if (this.#repair.doubt?.stage !== 'adopted') this.#wants_audit = true;
    this.#participant.misses = 0;
  }

  onDiverged(): void {
    this.#repair.onDiverged();
    this.#onDoubtChange();
  }

  /* --- SnapshotAudits ----------------------------------------------------------------------------------- */

  get may_rebuild(): boolean {
    return this.#repair.may_rebuild;
  }

  get is_suspect(): boolean {
    return this.#repair.is_suspect;
  }

  get takes_part(): boolean {
    return this.#is_able && this.#repair.doubt === undefined && this.#participant.misses < MAX_MISSES;
  }

  get is_available(): boolean {
    if (!this.#leads && this.#leader_report === undefined) return false;
    const others = peerAudits(this.parts).filter(({ is_able, doubt }) => is_able && doubt === undefined);
    return others.length + (this.takes_part ? 1 : 0) >= 2;
  }

  damageOf(file: string): Promise<string | undefined> {
    return this.parts.inspector.damageOf(file);
  }

  async verify(retains: boolean): Promise<void> {
    if (!this.takes_part) return;
    // An audit that is in progress may precede the snapshot.
    const wanted = this.#comparisons + (this.#participant.is_busy ? 2 : 1);
    const isOver = (): boolean => {
      this.#wants_audit ||= this.#comparisons < wanted;
      return !this.takes_part || (this.#comparisons >= wanted && !this.#participant.is_busy);
    };
    this.#wants_snapshot = retains;
    await this.#waiter.waitFor(isOver, BACKUP_WAIT_MS);
    this.#wants_snapshot = false;
  }
}
