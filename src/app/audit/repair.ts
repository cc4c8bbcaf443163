/**
 * Returns an application whose state differs to service (docs/design/audits.md, "Repair"). `nextRepairStep` decides,
 * and this class executes one step at a time.
 *
 * Invariants:
 *
 * - A state is set aside, and the finding is durable, before the application's files are replaced.
 * - While there is a finding, the application serves no read and saves no snapshot. As a leader it receives no entry
 *   whose response a client could be waiting for, unless its state is the adopted one.
 * - A finding ends only if a fingerprint is equal, the node leads with the adopted state, a challenge fails, or the log
 *   replaces all states.
 * - After a failed challenge, the leader returns to the state that it has served, or else retains that file.
 */
import { inheritedEnd } from '../../core/state/proposer-state.js';
import type { Condition } from '../../cluster/conditions/condition.js';
import { isCurrent } from '../../cluster/snapshots/snapshot-audits.js';
import { list } from '../../common/english-list.js';
import { describeError } from '../../common/errors.js';
import { printable } from '../../common/logging.js';
import { runsActiveVersion } from '../../core/state/versions.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import type { AnnouncedAudit, Doubt } from '../../core/types/message.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { Finding } from '../../journal/application-metadata.js';
import type { SetAsideState } from '../../snapshots/set-aside-states.js';
import { doubtCondition, doubtOf, entryOfDoubt } from './doubt.js';
import { compare, differingParts, type Comparison } from './fingerprint-text.js';
import { basisOf, peerAudits, storeResult, type AuditParts, type PeerAudit } from './parts.js';
import {
  challengeOf,
  isContested,
  judgeRebuild,
  judgeReplay,
  mayOffer,
  nextRepairStep,
  type Contest,
  type LeaderView,
  type RebuildOutcome,
  type RepairStep,
} from './repair-step.js';
import { ReplayTrust, witnessedTo, type Agreement } from './replay-trust.js';
import { SkippedError, type AuditDraft, type Sample, type Sampler } from './sampler.js';

/** The pause after a step has failed. */
const RETRY_MS = 1_000;

/** A follower repeats a result no sooner, so that a clock reading in seconds never seems to follow from the log. */
const REPLAY_DELAY_MS = 1_000;

/** A rebuilt application that fails to save this often has no second fingerprint. */
const MAX_FAILED_SAVES = 3;

/** Bounds the names of the tables in a message, and in the stored finding. */
const MAX_DETAIL_LENGTH = 200;

const FILES_REPLACED =
  "the other nodes contest the leader's state, but the program's files have changed since its start, so a rebuild " +
  'cannot check that state. Restore the files';

export interface RepairOptions {
  readonly sampler: Sampler;
  /** Provides the newest verified snapshot that this node can have. Never rejects. */
  readonly shortenReplay: () => Promise<void>;
  /** See `SnapshotAudits.verified_to`. */
  readonly verifiedTo: () => Entry;
  /** See `LeaderView.has_all_votes`. */
  readonly hasAllVotes: () => boolean;
  /** Called when a doubt has begun, changed or ended. */
  readonly onChange: () => void;
}

/** The last state that an audit has verified or a rebuild has produced, with its fingerprint if that is known. */
interface CheckedState {
  readonly entry: Entry;
  readonly fingerprint?: string;
  /** A replay has checked only the responses, so the next audit provides the fingerprint. */
  readonly is_replayed?: boolean;
}

/** A challenge that this leader is checking. It does not outlast a restart of the node. */
interface Challenge {
  readonly end: Entry;
  readonly is_response: boolean;
  readonly basis: Entry;
  /** The other members' doubts when it began, because they may restart meanwhile. */
  readonly peers: LeaderView['peers'];
  /** The state that clients have seen. Its file is the one that is set aside. */
  readonly served: Pick<AuditDraft, 'entry' | 'result'>;
  /** The run of the application that had this state. */
  readonly replaced_run: number;
  /** The verified state that the replay has yet to reproduce on its way. */
  checkpoint: Agreement | undefined;
}

export class Repair {
  #finding: Finding | undefined;
  /** The number of findings that a rebuild has ended. */
  repairs = 0;
  /** A step that must succeed before any other: it preserves the state that the next ones replace. */
  #preserve: (() => Promise<void>) | undefined;
  #working: Promise<void> | undefined;
  #retry_at_ms = -Infinity;
  #failed_saves = 0;
  readonly #stopping = new AbortController();
  /** The state that the current repair has set aside. */
  #set_aside: SetAsideState | undefined;
  /** The last run of the application whose state is being replaced. It may respond until it exits. */
  #condemned_run: number | undefined;
  #challenge: Challenge | undefined;
  readonly #trust: ReplayTrust;
  /** See `REPLAY_DELAY_MS`. */
  #delayed_to_ms: number | undefined;
  #checked: CheckedState;
  /** The last audit in which this node's state has not differed. */
  #last_audit: AnnouncedAudit | undefined;
  /** `#checked` at the last contest, or at the start, which a contest may have preceded. */
  #contested_after: CheckedState | undefined;
  /** The last run that could not be challenged, because a rebuild would have run other code. */
  #irreplaceable_run: number | undefined;
  /** Whether a rebuild has proved nothing, as from an unverified snapshot. Another would not either. */
  #is_uncheckable = false;
  /** See `DoubtInputs`. */
  #differs_again = false;
  /** An application that has needed another's state is not known to be deterministic, until an audit has verified it. */
  #has_adopted = false;
  #offer: { readonly entry: Entry; readonly member: AgentIndex } | undefined;

  constructor(
    private readonly parts: AuditParts,
    private readonly options: RepairOptions,
  ) {
    this.#trust = new ReplayTrust(parts);
    this.#finding = parts.note.finding;
    this.#checked = { entry: parts.note.verified_to };
    this.#contested_after = this.#checked;
  }

  /** The finding concerns the active version, so a standby ignores it. */
  get finding(): Finding | undefined {
    return runsActiveVersion(this.parts.state) ? this.#finding : undefined;
  }

  /** The challenge of a response. A replay checks that by itself, so it has no finding. */
  get #replay(): Challenge | undefined {
    const { state } = this.parts;
    const challenge = this.#challenge;
    const is_current = challenge?.basis === basisOf(state) && runsActiveVersion(state);
    return is_current && challenge.is_response ? challenge : undefined;
  }

  get is_replaying(): boolean {
    return this.#replay !== undefined;
  }

  get #checkpoint(): Agreement | undefined {
    const { state } = this.parts;
    const is_current = this.#challenge?.basis === basisOf(state) && runsActiveVersion(state);
    return is_current ? this.#challenge?.checkpoint : undefined;
  }

  get #concedes(): boolean {
    return this.parts.note.conceded_at === basisOf(this.parts.state);
  }

  /**
   * Whether clients may have seen this node's state. A later activation has replaced the state with which it led. A
   * later skip has not, because the application resumes from its database.
   */
  get #has_led(): boolean {
    const { note, state } = this.parts;
    return note.led_at !== undefined && note.led_at >= (state.learner.active_version?.at ?? 0);
  }

  get #is_as_adopted(): boolean {
    const { application } = this.parts;
    const { stage, source } = this.finding ?? {};
    if (stage !== 'adopted' || application.answers.difference !== undefined) return false;
    return application.start_entry === source && application.first_executed === undefined;
  }

  get doubt(): Doubt | undefined {
    const { difference, verdict } = this.parts.application.answers;
    if (this.#finding === undefined && difference === undefined) return undefined;
    if (!runsActiveVersion(this.parts.state)) return undefined;
    return doubtOf({
      finding: this.#finding,
      difference,
      verdict,
      may_challenge: !this.#has_adopted,
      concedes: this.#concedes && !this.#trust.is_lost,
      is_as_adopted: this.#is_as_adopted,
      differs_again: this.#differs_again,
    });
  }

  /** The doubt, unless the node could take over nevertheless. */
  get #blocking_doubt(): Doubt | undefined {
    return this.#is_as_adopted ? undefined : this.doubt;
  }

  get differs_at(): Entry | undefined {
    const doubt = this.#blocking_doubt;
    return doubt && entryOfDoubt(doubt);
  }

  get condition(): Condition | undefined {
    const doubt = this.#blocking_doubt;
    const is_last_resort = (): boolean => this.#leads && this.#successor === undefined;
    return doubt && doubtCondition(doubt, this.#finding?.detail ?? '', is_last_resort());
  }

  get is_condemned(): boolean {
    return this.#condemned_run === this.parts.application.runs && runsActiveVersion(this.parts.state);
  }

  /** See `Auditor.is_conceding`. The finding has no result until then. */
  get is_conceding(): boolean {
    return this.finding?.is_challenged === true && this.finding.result === '';
  }

  get #leads(): boolean {
    return this.parts.state.proposer.term !== undefined;
  }

  get #successor(): AgentIndex | undefined {
    const { state, handover } = this.parts;
    return state.learner.membership.voters.find(
      (one) => one !== state.config.self && handover.isEligible(one),
    );
  }

  /** See `Auditor.limit`. */
  get limit(): Entry | undefined {
    const { finding } = this;
    if (this.#delayed_to_ms !== undefined) return entryOf(0);
    if (this.#checkpoint !== undefined) return this.#checkpoint.entry;
    if (finding?.stage === 'rebuilding') return finding.entry;
    if (this.#replay !== undefined) return this.#replay.served.entry;
    return finding !== undefined && this.#leads && !this.#is_as_adopted ? finding.entry : undefined;
  }

  /** See `Auditor.base`: the adopted snapshot, or else the newest verified one, or else the oldest. */
  get base(): Entry | undefined {
    const { state, snapshots } = this.parts;
    // A standby is restarted until it has loaded the newest snapshot, so an earlier one would never start it.
    if (!runsActiveVersion(state)) return undefined;
    const end = this.doubt?.end ?? this.#replay?.end ?? (this.#concedes ? Infinity : undefined);
    if (end === undefined) return undefined;
    const last = this.doubt?.is_response === false ? end : end - 1;
    const source = this.#finding?.source;
    if (source !== undefined && snapshots.kept.includes(source)) return source;
    const usable = snapshots.kept.filter((entry) => entry <= last && isCurrent(entry, state.learner));
    return usable.findLast((entry) => entry <= this.options.verifiedTo()) ?? usable[0];
  }

  /** See `Ballot.is_leader_unchecked`. Followers that have executed the log much later have no vote even then. */
  get is_unchecked(): boolean {
    return this.#checked.entry === 0 && !this.#trust.is_lost;
  }

  get #contest(): Contest {
    const peers = peerAudits(this.parts).filter(({ is_able, doubt }) => is_able || doubt !== undefined);
    return {
      peers: peers.map(({ doubt }) => doubt),
      checked_to: entryOf(Math.max(this.#checked.entry, basisOf(this.parts.state))),
      has_all_votes: this.options.hasAllVotes(),
    };
  }

  /** See `SnapshotAudits.is_suspect`. */
  get is_suspect(): boolean {
    if (this.finding !== undefined || this.#concedes) return true;
    return this.#has_led && isContested(this.#contest);
  }

  /** See `SnapshotAudits.may_rebuild`. */
  get may_rebuild(): boolean {
    return this.doubt?.stage === 'rebuilding' || this.is_replaying || this.#may_be_contested;
  }

  get #may_be_contested(): boolean {
    return this.#contested_after === this.#checked || isContested(this.#contest);
  }

  /** An absent member may still contest this state, so only a later check or the reports of all end a contest. */
  #followContest(): void {
    const { state, peers } = this.parts;
    const isPresent = (voter: AgentIndex): boolean =>
      voter === state.config.self || peers.peerState(voter).is_present;
    if (isContested(this.#contest)) this.#contested_after = this.#checked;
    else if (state.learner.membership.voters.every(isPresent)) this.#contested_after = undefined;
  }

  get #leader_view(): LeaderView | undefined {
    const { state, application, isUpgrading } = this.parts;
    const { term } = state.proposer;
    if (term === undefined) return undefined;
    const can_save = application.is_everywhere && application.can_save_draft && application.has_started;
    return {
      ...this.#contest,
      quorum: quorumSize(state.learner.membership.voters.length),
      successor: this.doubt && this.#successor,
      has_caught_up: (application.applied ?? 0) >= inheritedEnd(term),
      can_rebuild: can_save && !this.is_replaying && !this.#is_uncheckable && !isUpgrading(),
    };
  }

  /** The entry of a challenge that only the operator can decide. */
  get undecided_at(): Entry | undefined {
    return this.#is_uncheckable && this.#trust.is_lost ? this.#challenged_at : undefined;
  }

  /** The entry of a challenge that waits until the program's files are restored. */
  get postponed_at(): Entry | undefined {
    return this.#irreplaceable_run === this.parts.application.runs ? this.#challenged_at : undefined;
  }

  get #challenged_at(): Entry | undefined {
    const leader = this.doubt === undefined ? this.#leader_view : undefined;
    const challenge = leader && challengeOf(leader);
    return challenge && entryOfDoubt(challenge);
  }

  /** Repeats the undecided challenge, in which the replay then counts. */
  async trustReplay(): Promise<void> {
    await this.#trust.restore();
    this.#is_uncheckable = false;
  }

  /** Whether a member needs this leader's state, and may have that of entry `saved`. */
  mayOffer(saved: Entry): boolean {
    // After its own repair, the next audit ends the doubts of those that were right.
    const is_sound = this.doubt === undefined && !this.is_replaying && !this.#concedes;
    const leader = is_sound ? this.#leader_view : undefined;
    if (leader === undefined || !peerAudits(this.parts).some((peer) => this.#needsState(peer))) return false;
    return isCurrent(saved, this.parts.state.learner) && mayOffer(saved, leader);
  }

  /** A member's doubt may concern an earlier state of the leader, so their last common audit decides. */
  #needsState({ doubt, part }: PeerAudit): boolean {
    if (doubt?.needs_state !== true) return false;
    if (doubt.is_response) return true;
    const audit = this.#last_audit;
    const is_common = part !== undefined && part.id === audit?.id;
    const comparison = is_common ? compare(part.fingerprint, audit.reference) : 'incomparable';
    // A member that cannot save, or whose file is damaged, has no fingerprint.
    if (doubt.stage !== 'reproduced') return comparison !== 'equal';
    // The leader retains its draft at the verdict, which does not wait for a slow member.
    return comparison === 'different' || (is_common && part.is_pending);
  }

  /** Call with each greeting of the leader. */
  onOffer(entry: Entry, member: AgentIndex): void {
    if (entry > 0 && this.parts.application.is_everywhere) this.#offer = { entry, member };
  }

  /** Call with a sample that is damaged or differs from the reference. */
  onDifference(sample: Sample, verdict: AnnouncedAudit | undefined): void {
    const { state, snapshots, log } = this.parts;
    const { draft, fingerprint, damage } = sample;
    this.#differs_again = this.doubt !== undefined;
    // The repair in progress already replaces this state.
    if (this.doubt !== undefined) return void snapshots.drafts.discard(draft);
    const reference = verdict?.reference ?? '';
    const detail = printable(damage ?? list(differingParts(fingerprint, reference)), MAX_DETAIL_LENGTH);
    const what = damage === undefined ? 'differs from that of another node' : 'is damaged';
    const text = `the application's state at entry ${draft.entry} ${what}; rebuilding it from a snapshot and the log`;
    log('error', 'state-differs', text, { entry: draft.entry, ...(detail !== '' && { detail }) });
    const finding: Finding = {
      stage: 'rebuilding',
      entry: draft.entry,
      basis: basisOf(state),
      result: fingerprint.text,
      reference,
      detail,
      may_challenge: verdict?.is_verified === false && !this.#has_adopted,
      is_challenged: false,
    };
    this.#condemned_run = this.parts.application.runs;
    this.#challenge = undefined;
    if (finding.may_challenge) this.#delayReplay();
    this.#setFinding(finding);
    this.#preserve = () => this.#setAside(draft, finding);
  }

  /** Call when a response has differed. */
  onDiverged(): void {
    if (this.parts.application.answers.verdict === 'suspected') this.#delayReplay();
  }

  #delayReplay(): void {
    if (!this.#leads) this.#delayed_to_ms = this.parts.time.now_ms() + REPLAY_DELAY_MS;
  }

  /** Call after an audit in which this node's file was equal to another, or could not be compared with it. */
  onAgreed(entry: Entry, fingerprint: string): void {
    // Files that cannot be compared say nothing about a member whose response has differed.
    const is_disputed = fingerprint === '' && this.#contest.peers.some((doubt) => doubt !== undefined);
    if (!is_disputed) this.#trust.onAgreed({ entry, fingerprint });
  }

  /** The audits of an idle cluster share one entry, and the state may have been edited since the first. */
  #revokeCheckIfEdited({ entry, is_verified, has_difference, reference }: AnnouncedAudit): void {
    if (this.#checked.is_replayed === true) {
      this.#checked = { entry: this.#checked.entry, fingerprint: reference };
    }
    const is_edited = has_difference && !is_verified && reference !== this.#checked.fingerprint;
    if (is_edited && entry <= this.#checked.entry) this.#checked = { entry: entryOf(Math.max(0, entry - 1)) };
  }

  /** Call with any other sample. Returns whether the state is free of doubt now. */
  onCompared(comparison: Comparison, verdict: AnnouncedAudit): boolean {
    const { application, note, log } = this.parts;
    const { entry, is_verified, reference } = verdict;
    const { finding } = this;
    this.#last_audit = verdict;
    this.#revokeCheckIfEdited(verdict);
    if (application.answers.difference !== undefined || this.#working !== undefined) return false;
    const is_equal = comparison === 'equal' && is_verified;
    if (is_equal) {
      if (note.led_at !== undefined && !this.#leads) storeResult(this.parts, { led_at: undefined });
      this.#checked = { entry, fingerprint: reference };
      this.#is_uncheckable = false;
    }
    // An adopted state is equal by construction, until it has executed entries.
    const is_tested = finding?.stage !== 'adopted' || (application.first_executed ?? entry) < entry;
    if (is_equal && is_tested) this.#has_adopted = false;
    if (finding === undefined) {
      if (note.conceded_at !== undefined) storeResult(this.parts, { conceded_at: undefined });
      return true;
    }
    const is_by_response = finding.reference === '' && finding.stage === 'adopted';
    if (!is_tested || !(is_equal || is_by_response)) return false;
    log('info', 'state-repaired', "the application's state no longer differs", { entry });
    this.#setFinding(undefined);
    storeResult(this.parts, { finding: undefined });
    if (finding.stage === 'reproduced' && this.#wasSetAsideRight(finding, reference)) {
      this.#preserve = () => this.#removeSetAside().finally(() => (this.#preserve = undefined));
      // Until the file is gone, the status reports it as a wrong state.
      this.#track(this.#preserve());
    }
    return true;
  }

  /**
   * Call when an audit has verified `reference` after the node had reproduced its state. A state that clients saw is
   * deleted only if it is that same state, because a restored program or a later write can also end a difference.
   */
  #wasSetAsideRight({ result }: Finding, reference: string): boolean {
    const kind = this.#set_aside?.kind;
    return kind === 'follower' || (kind === 'leader' && compare(result, reference) === 'equal');
  }

  #setFinding(finding: Finding | undefined): void {
    this.#finding = finding;
    this.#failed_saves = 0;
    this.parts.application.reassess();
    this.options.onChange();
  }

  /** Stores a finding durably. One that makes the node serve again takes effect only then. */
  async #storeFinding(finding: Finding | undefined): Promise<void> {
    await this.parts.note.keep({ finding });
    this.#setFinding(finding);
  }

  poll(): void {
    const { state, application, time } = this.parts;
    const is_serving = this.#leads && application.is_everywhere && runsActiveVersion(state);
    if (is_serving && !this.#has_led) storeResult(this.parts, { led_at: basisOf(state) });
    this.#trust.poll(witnessedTo(peerAudits(this.parts)), is_serving);
    if (time.now_ms() >= (this.#delayed_to_ms ?? Infinity)) {
      this.#delayed_to_ms = undefined;
      application.reassess();
    }
    this.#checkReplay();
    this.#followContest();
    const step = nextRepairStep({
      finding: this.#finding,
      doubt: this.doubt,
      basis: basisOf(state),
      is_as_adopted: this.#is_as_adopted,
      offer: this.#offer?.entry ?? entryOf(0),
      leader: runsActiveVersion(state) ? this.#leader_view : undefined,
    });
    // Clients must not wait for a step that is in progress.
    if (step.type === 'transfer' && !this.parts.handover.is_in_progress) {
      this.parts.handover.forceTransfer(step.to, false);
    }
    if (this.#working !== undefined || this.#stopping.signal.aborted || time.now_ms() < this.#retry_at_ms) {
      return;
    }
    const checkpoint = this.#checkpoint;
    if (this.#preserve !== undefined) this.#track(this.#preserve());
    else this.#track(checkpoint === undefined ? this.#execute(step) : this.#passCheckpoint(checkpoint));
  }

  #track(working: Promise<void> | undefined): void {
    this.#working = working
      ?.catch((error: unknown) => this.#onFailure(error))
      .finally(() => (this.#working = undefined));
  }

  #onFailure(error: unknown): void {
    const { time, log } = this.parts;
    this.#retry_at_ms = time.now_ms() + RETRY_MS;
    if (this.#stopping.signal.aborted || error instanceof SkippedError) return;
    log('warn', 'repair-waits', `cannot repair the application's state: ${describeError(error)}; will retry`);
  }

  #execute(step: RepairStep): Promise<void> | undefined {
    switch (step.type) {
      case 'wait':
      case 'transfer':
        return undefined;
      case 'forget':
        this.parts.application.rebuild();
        return this.#storeFinding(undefined);
      case 'recheck':
        return runsActiveVersion(this.parts.state) ? this.#recheck(step.finding) : undefined;
      case 'adopt':
        return this.#adopt(step.least);
      case 'take-over':
        return this.#takeOver();
      case 'concede':
        return this.#concede(step.challenge);
      case 'rewrite':
        this.rewrite(entryOf(step.end - 1));
        return undefined;
    }
  }

  /** An earlier state that this node has served and conceded must not make the adopted one suspect. */
  async #takeOver(): Promise<void> {
    await this.parts.note.keep({ finding: undefined, conceded_at: undefined });
    this.#setFinding(undefined);
  }

  /** Preserves the state that is in doubt, and then replaces it. */
  async #setAside(draft: AuditDraft, finding: Finding | undefined): Promise<void> {
    const { state, application, snapshots, note } = this.parts;
    const has_led = this.#has_led;
    const kind = has_led ? 'leader' : 'follower';
    const to = has_led ? state.learner.committed : draft.entry;
    const from = entryOf(Math.min(this.options.verifiedTo(), draft.entry));
    this.#set_aside = await snapshots.set_aside.add(draft.app_file, { kind, from, to });
    await snapshots.drafts.discard(draft);
    this.#preserve = async () => {
      await note.keep({ finding, ...(has_led && { conceded_at: basisOf(state) }) });
      await this.options.shortenReplay();
      this.#preserve = undefined;
      application.rebuild();
      this.#setFinding(finding);
    };
    await this.#preserve();
  }

  /** Compares the replay of a challenged leader with the last verified state, once it has reached that. */
  #passCheckpoint({ entry, fingerprint }: Agreement): Promise<void> | undefined {
    const { application, snapshots } = this.parts;
    const challenge = this.#challenge;
    const has_arrived = application.runs !== challenge?.replaced_run && (application.applied ?? 0) >= entry;
    if (challenge === undefined || !has_arrived) return undefined;
    const check = async (): Promise<void> => {
      // A run that has loaded this state, or a later one, has not replayed it.
      if (application.start_entry < entry) {
        const sample = await this.#sampleRebuilt(entry);
        if (sample !== undefined) await snapshots.drafts.discard(sample.draft);
        await this.#trust.onReplayed(sample?.fingerprint.text, fingerprint);
      }
      challenge.checkpoint = undefined;
      application.reassess();
    };
    return check();
  }

  async #recheck(finding: Finding): Promise<void> {
    const { snapshots, log } = this.parts;
    const sample = await this.#sampleRebuilt(finding.entry);
    const outcome = judgeRebuild(finding, sample?.fingerprint.text ?? '', this.#contest.peers);
    const { entry } = finding;
    const is_undecided = outcome === 'repaired' && finding.is_challenged && this.#trust.is_lost;
    if (outcome === 'repaired' && sample !== undefined && !is_undecided) {
      // It supersedes any snapshot of the wrong state, including those that a leader has saved before its challenge.
      await snapshots.drafts.removeAfter(entryOf(Math.max(entry, this.options.verifiedTo())));
      await snapshots.drafts.retain(sample.draft);
      this.repairs++;
      this.#checked = { entry, fingerprint: sample.fingerprint.text };
      log('info', 'state-repaired', "rebuilt the application's state", { entry, ...this.#file_field });
      return this.#storeFinding(undefined);
    }
    if (sample !== undefined) await snapshots.drafts.discard(sample.draft);
    if (finding.is_challenged && (await this.#returnToServed(finding, outcome, sample !== undefined))) return;
    const text =
      `the application's state at entry ${entry} still differs after a rebuild. ` +
      'The other state is wrong, the application is nondeterministic, or the programs or the machines differ';
    log('error', 'state-differs', text, { entry, ...(finding.detail !== '' && { detail: finding.detail }) });
    if (outcome === 'unexplained') await this.#markUnexplained();
    await this.#storeFinding({
      ...finding,
      stage: outcome === 'reproduced' ? outcome : 'unexplained',
      may_challenge: finding.may_challenge && this.#is_from_log,
    });
  }

  /**
   * An unverified snapshot may contain the difference, and would reproduce even a random one. That of a cutover is
   * right by definition, because the log names it.
   */
  get #is_from_log(): boolean {
    const { state, application } = this.parts;
    const { start_entry } = application;
    return start_entry <= this.options.verifiedTo() || start_entry === state.learner.active_version?.from;
  }

  /**
   * Ends a challenge that has not shown the leader's state to be wrong. `outcome` is `repaired` only if its replay is not
   * trusted. Resolves to whether that was possible.
   */
  async #returnToServed(
    { entry, result }: Finding,
    outcome: RebuildOutcome,
    has_saved: boolean,
  ): Promise<boolean> {
    const is_unchanged = outcome === 'confirmed' && this.#challenge?.served.entry === entry;
    const is_restored = !is_unchanged && (await this.#retainServed());
    if (outcome !== 'confirmed' && !is_restored) return false;
    const is_proof = this.#is_from_log && has_saved;
    // The followers regain their votes, because their states follow from verified snapshots.
    if (!is_proof && outcome !== 'repaired') this.#checked = { entry: entryOf(0) };
    const checked = is_proof && outcome !== 'repaired' ? { entry, fingerprint: result } : undefined;
    await this.#dismissChallenge(checked, is_restored);
    if (is_unchanged) await this.#removeSetAside();
    return true;
  }

  get #file_field(): { readonly set_aside?: string } {
    return this.#set_aside === undefined ? {} : { set_aside: this.#set_aside.path };
  }

  /** Resolves to undefined if the application cannot save its state before that entry. */
  async #sampleRebuilt(entry: Entry): Promise<Sample | undefined> {
    const { application } = this.parts;
    try {
      return await this.options.sampler.take(entry, this.#stopping.signal, true);
    } catch (error) {
      const is_past = (application.next ?? 0) > entry;
      const has_failed = !(error instanceof SkippedError) && application.can_save_draft;
      if (has_failed) this.#failed_saves++;
      if (is_past || this.#failed_saves >= MAX_FAILED_SAVES) return undefined;
      throw error;
    }
  }

  /** An adoption would otherwise end the only evidence of nondeterminism. */
  async #markUnexplained(): Promise<void> {
    const { set_aside } = this.parts.snapshots;
    const state = this.#set_aside;
    if (state?.kind !== 'follower' || !set_aside.states.some(({ path }) => path === state.path)) return;
    this.#set_aside = await set_aside.add(state.path, { ...state, kind: 'unexplained' });
  }

  async #concede({ end, is_response, result, reference }: Doubt): Promise<void> {
    const { state, application, recordResponses, log } = this.parts;
    const { runs } = application;
    const { peers } = this.#contest;
    if (!(await application.mayRestart())) {
      const is_reported = this.#irreplaceable_run === runs;
      this.#irreplaceable_run = runs;
      throw is_reported ? new SkippedError(FILES_REPLACED) : new Error(FILES_REPLACED);
    }
    this.#irreplaceable_run = undefined;
    const { agreement } = this.#trust;
    // Another application has given the same response as this one before.
    if (is_response && end <= (agreement?.entry ?? 0)) await this.#trust.lose();
    const { term } = state.proposer;
    if (term === undefined || this.doubt !== undefined || this.#leader_view?.can_rebuild !== true) return;
    const text = `the other nodes have reproduced another result before entry ${end}; rebuilding the leader's state to check it`;
    // Nothing is admitted from here on, so the draft has all that clients have seen.
    const finding = { stage: 'rebuilding', basis: basisOf(state), detail: '', may_challenge: false } as const;
    this.#setFinding({ ...finding, entry: term.next, result: '', reference: '', is_challenged: true });
    const draft = await this.options.sampler
      .save(term.next, this.#stopping.signal, true)
      .catch((error: unknown) => {
        this.#setFinding(undefined);
        throw error;
      });
    log('error', 'state-differs', text, { entry: end });
    recordResponses();
    // A client that retries gets a response only once the replay has reproduced it.
    if (is_response) application.uncacheResponses(entryOf(end - 1));
    this.#challenge = {
      end,
      is_response,
      basis: finding.basis,
      peers,
      served: draft,
      replaced_run: application.runs,
      checkpoint: agreement?.fingerprint === '' || this.#trust.is_lost ? undefined : agreement,
    };
    const challenged = { ...finding, entry: end, result: reference, reference: result, is_challenged: true };
    this.#preserve = () => this.#setAside(draft, is_response ? undefined : challenged);
  }

  /** The challenge of a response has failed unless a new process gives another one, which the followers share. */
  #checkReplay(): void {
    const { application } = this.parts;
    const replay = this.#replay;
    if (replay === undefined && this.#challenge?.is_response === true) {
      this.#challenge = undefined;
      application.reassess();
    }
    if (replay === undefined || this.#preserve !== undefined || application.runs === replay.replaced_run) {
      return;
    }
    const { doubt } = this;
    const has_ended =
      doubt === undefined ? (application.applied ?? 0) >= replay.served.entry : application.answers.is_final;
    if (!has_ended) return;
    const outcome = doubt && judgeReplay(doubt, this.#contest.peers, replay.peers);
    if (outcome === 'shared' && !this.#trust.is_lost) {
      this.#challenge = undefined;
      return;
    }
    // An unverified snapshot may contain the edit. Files that cannot be compared have no other.
    const is_unfounded = this.options.verifiedTo() > replay.basis && !this.#is_from_log;
    const is_undecided = outcome === undefined ? is_unfounded : outcome !== 'random';
    this.#preserve = async () => {
      const is_restored = await this.#retainServed();
      const checked = is_undecided ? undefined : { entry: replay.end, is_replayed: true };
      if (doubt === undefined || is_restored) await this.#dismissChallenge(checked, is_restored);
      this.#challenge = undefined;
      this.#preserve = undefined;
    };
  }

  /**
   * Makes the state that a challenged leader has served its newest snapshot, because a nondeterministic application
   * has rebuilt another. Resolves to whether that was possible.
   */
  async #retainServed(): Promise<boolean> {
    const { state, snapshots, log } = this.parts;
    const { drafts, set_aside } = snapshots;
    const challenge = this.#challenge;
    const file = this.#set_aside;
    if (challenge?.basis !== basisOf(state) || file === undefined) return false;
    const { entry, result } = challenge.served;
    // It would pass for a verified snapshot.
    if (entry <= this.options.verifiedTo()) return false;
    if (drafts.is_busy) throw new SkippedError('another snapshot is in progress');
    try {
      await drafts.retain(await drafts.save(entry, (path) => set_aside.copy(file, path).then(() => result)));
      return snapshots.newest === entry;
    } catch (error) {
      log('warn', 'snapshot-failed', `cannot save a snapshot of ${file.path}: ${describeError(error)}`);
      return false;
    }
  }

  async #removeSetAside(): Promise<void> {
    if (this.#set_aside !== undefined) await this.parts.snapshots.set_aside.remove(this.#set_aside);
    this.#set_aside = undefined;
  }

  /**
   * Returns a challenged leader to service. Without `checked`, its rebuild has proved nothing, so no follower adopts
   * its state. `is_restored`: see `#retainServed`.
   */
  async #dismissChallenge(checked: CheckedState | undefined, is_restored: boolean): Promise<void> {
    const { application, note, log } = this.parts;
    await note.keep({ finding: undefined, conceded_at: undefined });
    this.#checked = checked ?? this.#checked;
    this.#is_uncheckable = checked === undefined;
    this.#challenge = undefined;
    if (is_restored) {
      this.#condemned_run = application.runs;
      application.answers.clear();
      application.rebuild();
    }
    this.#setFinding(undefined);
    if (checked === undefined) {
      const text =
        "a rebuild can neither confirm nor refute the leader's state, so every node keeps its own. If the difference " +
        'remains, compare their data, and see "paxosd status" for the remedies';
      log('warn', 'repair-waits', text);
    } else {
      const text = "a rebuild does not give the other nodes' result, so the leader keeps its state";
      log('info', 'state-repaired', text);
    }
    if (is_restored) await this.#removeSetAside();
  }

  async #adopt(least: Entry): Promise<void> {
    const { state, application, snapshots, copy, log } = this.parts;
    const offer = this.#offer;
    const { doubt } = this;
    if (offer === undefined || doubt === undefined || state.learner.committed < least) return;
    const basis = basisOf(state);
    // A snapshot up to the entry of the doubt may be this node's own.
    if (snapshots.newest < least || snapshots.newest <= doubt.end) await copy(least, offer.member);
    await snapshots.drafts.removeTwins();
    const source = snapshots.newest;
    if (this.doubt?.needs_state !== true || !isCurrent(source, state.learner)) return;
    const known = this.#finding ?? { entry: entryOfDoubt(doubt), result: '', reference: '', detail: '' };
    const finding: Finding = {
      ...known,
      stage: 'adopted',
      basis,
      source,
      may_challenge: false,
      is_challenged: false,
    };
    await this.#markUnexplained();
    await this.parts.note.keep({ finding });
    this.#has_adopted = true;
    log('warn', 'state-adopted', "loading the leader's state, because the application's own differs", {
      entry: source,
    });
    application.rebuild();
    this.#setFinding(finding);
  }

  /** Proposes to continue from the state with which this leader's application has started. */
  rewrite(void_from: Entry): void {
    const { state, application, propose } = this.parts;
    const version = application.version ?? state.learner.active_version?.version;
    const is_known = application.applied !== undefined && version !== undefined;
    if (is_known) propose({ version, from: application.start_entry, void_from });
  }

  /** Resolves when no step is running. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.options.sampler.poll();
    await this.#working;
  }
}
