/**
 * The procedure of `paxosd drill`. It performs no I/O itself: `Cluster` reaches the nodes, and `Probe` the
 * program's data.
 *
 * 1. Wait for a healthy cluster, and obtain the user's consent.
 * 2. Verify the check with a first write, which it must miss before and find afterwards.
 * 3. For each member, and last for the original primary: write, crash the program, and check all writes.
 * 4. After a failure or an interruption, switch back to the original primary. If data was missing, look for it
 *    there, which shows the likely cause.
 *
 * Invariants:
 *
 * - Nothing happens between the acknowledgement of a round's write and the crash request. A program that saves
 *   late would use any such time.
 * - The program is crashed only while the cluster is healthy, and never after a failure or an interruption.
 * - An interruption does not abandon a crash in progress, so the switch back starts from a known state.
 */
import { secondsText } from '../../cluster/program/failover-history.js';
import type { MemberStatus } from '../../cluster/members/member-list.js';
import { describeError } from '../../common/errors.js';
import type { DrillResult, LikelyCause, Limit, Round, Verdict } from './result.js';
import {
  primaryOf,
  proxyOf,
  reportOf,
  sharesMachine,
  targetsOf,
  whyDegraded,
  whyUnsupported,
  type Survey,
} from './survey.js';

/** A cluster is often degraded for a moment: under load, and after the set-up or a reboot. */
const FIRST_WAIT_MS = 30_000;

/** A shorter wait for the cluster is not reported. */
const QUIET_WAIT_MS = 3_000;

/** A program may accept connections before it can respond, so a failed check is repeated for this long. */
const CHECK_PATIENCE_MS = 5_000;

/**
 * A switch back is retried for this long. A member on which the program has failed refuses it for a minute, and
 * each attempt after that would interrupt the service again.
 */
const RETURN_PATIENCE_MS = 30_000;

const POLL_MS = 500;

export type CrashResponse =
  | { readonly type: 'serving'; readonly outage_ms: number }
  /** The program was killed, and does not serve on the target. */
  | { readonly type: 'failed'; readonly text: string }
  /** The request was refused, or its outcome is unknown. */
  | { readonly type: 'error'; readonly text: string };

export interface Cluster {
  /** Resolves to an error message if the node does not respond. */
  survey(): Promise<Survey | string>;
  /** Requests an abrupt switchover. */
  crash(member: number): Promise<CrashResponse>;
  /** Requests an orderly switchover, which does nothing if `member` is the primary. Resolves to its error. */
  move(member: number): Promise<string | undefined>;
}

export interface CheckResult {
  readonly missing: readonly string[];
  /** Describes the last failure of the check command. */
  readonly detail?: string | undefined;
}

/** Writes and reads the program's data through the proxy at `address`. Both reject if they are interrupted. */
export interface Probe {
  /** A person's check is neither verified nor repeated. */
  readonly is_manual: boolean;
  /** Resolves to an error message, or to undefined once the write is acknowledged. */
  write(id: string, address: string): Promise<string | undefined>;
  check(ids: readonly string[], address: string): Promise<CheckResult>;
}

export interface DrillOptions {
  readonly cluster: Cluster;
  readonly probe: Probe;
  /** Warns about the number of crashes, and resolves to whether the drill may start. */
  readonly confirm: (crashes: number) => Promise<boolean>;
  readonly onProgress: (text: string) => void;
  readonly newId: () => string;
  /** The limit of each wait for the cluster, once the drill has started. */
  readonly timeout_ms: number;
  readonly interruption: AbortSignal;
  readonly now_ms: () => number;
  readonly pause: (ms: number) => Promise<void>;
}

/** Ends the drill early. */
class DrillEnd extends Error {
  constructor(
    readonly verdict: Exclude<Verdict, 'passed'>,
    message: string,
  ) {
    super(message);
  }
}

export class Drill {
  readonly #options: DrillOptions;
  #rounds: Round[] = [];
  #limits: Limit[] = [];
  /** The acknowledged writes, oldest first. */
  readonly #ids: string[] = [];
  #address = '';
  /** The primary at the start. Undefined until the first crash request, before which nothing needs undoing. */
  #original: number | undefined;
  #primary: number | undefined;
  #replicated_path: string | undefined;
  readonly #unreplicated_paths = new Set<string>();

  constructor(options: DrillOptions) {
    this.#options = options;
  }

  /** Never rejects. */
  async run(): Promise<DrillResult> {
    try {
      await this.#drill();
      return this.#result('passed', undefined);
    } catch (error) {
      return this.#recover(this.#endOf(error));
    }
  }

  #endOf(error: unknown): DrillEnd {
    if (error instanceof DrillEnd) return error;
    const is_interrupted = this.#options.interruption.aborted;
    return new DrillEnd('untested', is_interrupted ? 'the drill was interrupted' : describeError(error));
  }

  #result(verdict: Verdict, reason: string | undefined, likely_cause?: LikelyCause): DrillResult {
    return {
      result: verdict,
      reason: reason ?? null,
      likely_cause: likely_cause ?? null,
      rounds: this.#rounds,
      ids: this.#ids,
      original_primary: this.#original ?? null,
      primary: this.#primary ?? null,
      replicated_path: this.#replicated_path ?? null,
      unreplicated_paths: [...this.#unreplicated_paths],
      limits: this.#limits,
    };
  }

  async #drill(): Promise<void> {
    const { cluster, probe, confirm } = this.#options;
    const { survey, primary } = await this.#awaitHealth(FIRST_WAIT_MS);
    // A switchover to the primary changes nothing, but needs the same authority as a crash.
    const refusal = await cluster.move(primary.id);
    if (refusal !== undefined) throw new DrillEnd('untested', refusal);
    const targets = targetsOf(survey, primary);
    this.#address = proxyOf(survey) ?? '';
    this.#replicated_path = reportOf(survey, primary.id)?.kept?.file;
    const is_confirmed = await confirm(targets.length);
    if (!is_confirmed) throw new DrillEnd('untested', 'the drill was not confirmed. Nothing was changed');

    this.#limits = limitsOf(survey, targets, probe);
    if (!probe.is_manual) await this.#verifyCheck();
    this.#rounds = targets.map(({ id, address }) => ({
      member: id,
      address,
      result: 'not-tested',
      outage_ms: null,
      writes: 0,
      missing: [],
    }));
    await this.#awaitHealthOn(primary.id);
    for (const round of this.#rounds) await this.#runRound(round, primary.id);
  }

  async #verifyCheck(): Promise<void> {
    this.#options.onProgress(`Verifying the two commands through the proxy at ${this.#address}.`);
    const id = await this.#unusedId();
    await this.#write(id);
    const { missing, detail } = await this.#check([id]);
    if (missing.length === 0) return;
    throw new DrillEnd(
      'untested',
      `the check does not find ${id} after its write, even without a crash: ${detail}. Correct --write or --check`,
    );
  }

  /** Returns a new ID, for which the check must fail. */
  async #unusedId(): Promise<string> {
    const { probe, newId } = this.#options;
    const id = newId();
    if (probe.is_manual) return id;
    const { missing } = await probe.check([id], this.#address);
    if (missing.length > 0) return id;
    throw new DrillEnd(
      'untested',
      `the check passes for ${id} before that is written, so it cannot detect a loss. ` +
        'Make --check exit with 0 only if it finds $PAXOSD_DRILL_ID',
    );
  }

  async #write(id: string): Promise<void> {
    const failure = await this.#options.probe.write(id, this.#address);
    if (failure === undefined) {
      this.#ids.push(id);
      return;
    }
    // The same command has worked on the original primary, so the program on this member is at fault.
    const round = this.#rounds.findLast(({ result }) => result === 'passed');
    if (round === undefined) throw new DrillEnd('untested', `the write fails before any crash: ${failure}`);
    round.result = 'service-failed';
    throw new DrillEnd('failed', `the program on member ${round.member} does not accept a write: ${failure}`);
  }

  async #runRound(round: Round, original: number): Promise<void> {
    const { cluster, onProgress, interruption } = this.#options;
    const { member } = round;
    const step = `[${this.#rounds.indexOf(round) + 1}/${this.#rounds.length}]`;
    const id = await this.#unusedId();
    onProgress(
      `${step} Writing ${id}, killing the program on member ${this.#primary}, and starting it on member ${member}.`,
    );
    await this.#write(id);
    interruption.throwIfAborted();
    this.#original = original;
    const response = await cluster.crash(member);
    if (response.type === 'error') throw new DrillEnd('untested', response.text);
    if (response.type === 'failed') {
      round.result = 'service-failed';
      throw new DrillEnd('failed', response.text);
    }
    round.outage_ms = response.outage_ms;
    interruption.throwIfAborted();

    onProgress(
      `${step} Member ${member} serves after ${secondsText(response.outage_ms)}. Checking all writes.`,
    );
    const { missing, detail } = await this.#check(this.#ids);
    round.writes = this.#ids.length;
    round.missing = missing;
    if (missing.length > 0) {
      round.result = 'data-missing';
      const evidence = detail === undefined ? '' : ` (${detail})`;
      throw new DrillEnd('failed', `acknowledged data is missing on member ${member}${evidence}`);
    }
    await this.#awaitHealthOn(member, round);
    round.result = 'passed';
  }

  /** Checks the writes, and repeats the check for the missing ones until `CHECK_PATIENCE_MS` have passed. */
  async #check(ids: readonly string[]): Promise<CheckResult> {
    const { probe, now_ms, pause } = this.#options;
    const until_ms = now_ms() + CHECK_PATIENCE_MS;
    let result = await probe.check(ids, this.#address);
    while (result.missing.length > 0 && !probe.is_manual && now_ms() < until_ms) {
      await pause(POLL_MS);
      result = await probe.check(result.missing, this.#address);
    }
    return result;
  }

  /** If the program has left the target of `round`, the checks may have run elsewhere, and prove nothing. */
  async #awaitHealthOn(member: number, round?: Round): Promise<void> {
    const { primary } = await this.#awaitHealth(this.#options.timeout_ms);
    if (primary.id === member) return;
    const text = `the program has moved from member ${member} to member ${primary.id} by itself; see the log of member ${member}`;
    if (round === undefined) throw new DrillEnd('untested', text);
    round.result = 'service-failed';
    throw new DrillEnd('failed', text);
  }

  async #awaitHealth(timeout_ms: number): Promise<{ survey: Survey; primary: MemberStatus }> {
    const { now_ms, pause, interruption, onProgress } = this.#options;
    const start_ms = now_ms();
    let reported: string | undefined;
    for (;;) {
      interruption.throwIfAborted();
      const survey = await this.#survey();
      if (typeof survey === 'string') throw new DrillEnd('untested', survey);
      const unsupported = whyUnsupported(survey);
      if (unsupported !== undefined) throw new DrillEnd('untested', unsupported);
      const degraded = whyDegraded(survey);
      const primary = primaryOf(survey);
      if (degraded === undefined && primary !== undefined) return { survey, primary };
      const waited_ms = now_ms() - start_ms;
      if (waited_ms >= timeout_ms) {
        throw new DrillEnd('untested', `a drill needs a healthy cluster ("paxosd status"), but ${degraded}`);
      }
      if (waited_ms >= QUIET_WAIT_MS && degraded !== reported) {
        onProgress(`Waiting for a healthy cluster: ${degraded}`);
        reported = degraded;
      }
      await pause(POLL_MS);
    }
  }

  /** Also notes the primary, and the unreplicated files that it reports. */
  async #survey(): Promise<Survey | string> {
    const survey = await this.#options.cluster.survey();
    this.#primary = typeof survey === 'string' ? undefined : primaryOf(survey)?.id;
    if (typeof survey === 'string' || this.#primary === undefined) return survey;
    const { databases = [], files = [] } = reportOf(survey, this.#primary)?.kept?.unreplicated ?? {};
    for (const path of [...databases, ...files]) this.#unreplicated_paths.add(path);
    return survey;
  }

  /* --- After a failure or an interruption --- */

  async #recover({ verdict, message }: DrillEnd): Promise<DrillResult> {
    if (this.#original === undefined) return this.#result(verdict, message);
    const is_served_nowhere = (await this.#returnTo(this.#original)) === 'no-primary';
    const round = this.#rounds.find(({ result }) => result === 'data-missing');
    const cause = round && (await this.#diagnose(round));
    return this.#result(is_served_nowhere ? 'failed' : verdict, message, cause);
  }

  /** The nodes find a working primary by themselves, which may take several failed starts. */
  async #returnTo(original: number): Promise<'done' | 'no-primary' | 'gave-up'> {
    const { cluster, now_ms, pause, timeout_ms, onProgress } = this.#options;
    onProgress(`The drill stops here. Returning the program to member ${original}.`);
    const until_ms = now_ms() + timeout_ms;
    let first_move_ms: number | undefined;
    for (;;) {
      const survey = await this.#survey();
      if (this.#primary === original) return 'done';
      if (this.#primary !== undefined) {
        first_move_ms ??= now_ms();
        if (now_ms() - first_move_ms >= RETURN_PATIENCE_MS) return 'gave-up';
      }
      if (now_ms() >= until_ms) {
        return typeof survey === 'object' && this.#primary === undefined ? 'no-primary' : 'gave-up';
      }
      const has_moved = this.#primary !== undefined && (await cluster.move(original)) === undefined;
      if (!has_moved) await pause(POLL_MS);
    }
  }

  /**
   * A rollback removes a former primary's unreplicated changes only from the replicated paths. Data that
   * returns with the program to the original primary was therefore saved elsewhere. Data that is missing even
   * on the member that has acknowledged it was never saved. So was data of a kind that has survived an earlier
   * round.
   */
  async #diagnose({ member, missing }: Round): Promise<LikelyCause | undefined> {
    const has_survived_before = this.#rounds.some(({ result }) => result === 'passed');
    if (member === this.#original) return 'late-saving';
    if (this.#primary !== this.#original || this.#options.interruption.aborted) return undefined;
    this.#options.onProgress(`Looking for the missing data on member ${this.#original}.`);
    const again = await this.#check(missing).catch(() => undefined);
    if (again === undefined) return undefined;
    if (again.missing.length === missing.length) return 'late-saving';
    return has_survived_before ? 'member-differs' : 'outside-directory';
  }
}

function limitsOf(survey: Survey, targets: readonly MemberStatus[], { is_manual }: Probe): Limit[] {
  const limits: Limit[] = ['other-data', 'direct-clients', 'machine-failure'];
  if (targets.length === 1 || sharesMachine(survey)) limits.push('shared-machine');
  limits.push(is_manual ? 'manual-delay' : 'command-delay');
  return limits;
}
