import { randomUUID } from 'node:crypto';
import { pause } from '../harness/inbox.js';
import { Violation, Inconclusive, Undeclared, type Check } from '../common/check.js';
import type { AppRun } from './app-run.js';
import { readSnapshot, saveSnapshot, type AppHarness } from './harness.js';
import { compare, resume, SECOND_MS, split } from './runs.js';
import { STATE_CHECKS } from './state-checks.js';
import { unusualValues } from './unusual-values.js';

type AppCheck = Check<AppHarness>;

/** Maximum number of entries that a node sends ahead of their responses (spec.md, "Application protocol"). */
const MAX_AHEAD = 256;

const UNCOMMITTED_READS =
  'after a commit, so its reads miss acknowledged writes that are not committed yet. Serve reads from the open ' +
  "transaction of the writes, and not from another connection or a read transaction such as bbolt's `View`";

/** Returns `count` consecutive entry numbers. */
function entriesFrom(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => first + i);
}

/** Values that a client may log, whether or not the application considers them valid. */
const ANY_VALUES = [
  '',
  ' ',
  '\u0000\u0001\t\r\n',
  '\u00e9 \u6f22 \u{1f600} \u2028 "\\/',
  '{"unfinished":',
  '[[[[',
  '-1',
  'x'.repeat(60_000),
];

/** More than any check uses, and than a database repeats at its start. */
const UNUSED_ENTRIES = 100_000;

/** The first entry that the application has not seen. A database retains those of the earlier checks. */
function firstUnused(app: AppRun): number {
  const requested = app.features?.entry ?? 0;
  return requested === 0 ? 0 : requested + UNUSED_ENTRIES;
}

/** Sends the values one at a time, so that the transcript of a failure ends with its cause. */
async function deliverEach(app: AppRun, values: readonly string[], first: number): Promise<string[]> {
  const responses: string[] = [];
  for (const [i, value] of values.entries()) responses.push(...(await app.deliver([value], [first + i])));
  return responses;
}

/** Sends the values as reads, if the application serves them. */
async function readEach(app: AppRun, values: readonly string[], entry: number): Promise<string[]> {
  if (app.features?.reads !== true) return [];
  const responses: string[] = [];
  for (const value of values) responses.push(...(await app.deliver([value], [entry], { read: true })));
  return responses;
}

/** A node responds to a write before it requests a commit, so a commit must not change the result of a read. */
async function expectUncommittedReads(harness: AppHarness): Promise<void> {
  const { values } = harness;
  const app = await harness.start();
  const initial = await readEach(app, values, 0);
  let has_changed = false;
  for (const [entry, value] of values.entries()) {
    await app.deliver([value], [entry]);
    const before = await readEach(app, values, entry + 1);
    await app.commit(randomUUID(), entry + 1);
    const after = await readEach(app, values, entry + 1);
    compare(values, before, after, UNCOMMITTED_READS);
    has_changed ||= after.some((response, i) => response !== initial[i]);
  }
  if (has_changed) return;
  throw new Inconclusive(
    'no write changed the result of a read, so the reads may miss uncommitted writes. ' +
      'Pass a write and a read that shows it with --value',
  );
}

/** Startup and basic responses. */
const BASICS: readonly AppCheck[] = [
  {
    name: 'start',
    level: 'must',
    clause: 'Connecting an application',
    rule: 'An application connects to the node named in its arguments and environment, and requests the log with ClientApp.',
    run: async (harness) => {
      await harness.start();
    },
  },
  {
    name: 'answers',
    level: 'must',
    clause: 'Application protocol',
    rule: 'Each LogResponse without `noset` receives one AppResponse with the same `entry`, in log order.',
    needs: 'start',
    run: async (harness) => {
      const app = await harness.start();
      // Entry 0 is encoded as an absent field, and entry numbers may have gaps.
      for (const entry of [0, 1, 4, 70_000]) await app.deliver(['one'], [entry]);
    },
  },
  {
    name: 'ahead',
    level: 'must',
    clause: 'Application protocol',
    rule: `Up to ${MAX_AHEAD} entries are sent ahead of their responses.`,
    needs: 'answers',
    run: async (harness) => {
      const app = await harness.start();
      const values = entriesFrom(0, MAX_AHEAD).map(
        (entry) => harness.values[entry % harness.values.length] ?? '',
      );
      await app.deliver(values, entriesFrom(0, MAX_AHEAD));
    },
  },
  {
    name: 'noset',
    level: 'must',
    clause: 'Application protocol',
    rule: 'A LogResponse with `noset` is executed without a response.',
    needs: 'answers',
    run: async (harness) => {
      const app = await harness.start();
      await app.deliver(harness.values, entriesFrom(0, harness.values.length), { noset: true });
      // Any incorrect response to those entries would arrive before this one.
      await app.deliver(harness.values.slice(0, 1), [harness.values.length]);
    },
  },
  {
    name: 'any-value',
    level: 'must',
    clause: 'Objects',
    rule:
      'A value may be any text. Every value receives a response, which may be a rejection. Validate each part before ' +
      'converting or storing it. If the JSON parser rejects a lone surrogate, such as \\ud83c, replace it in the line first.',
    needs: 'answers',
    run: async (harness) => {
      const app = await harness.start();
      const values = [...ANY_VALUES, ...unusualValues(harness.values)];
      const end = firstUnused(app) + values.length;
      await deliverEach(app, values, firstUnused(app));
      await readEach(app, values, end);
      // Such values also return in alarms and call results.
      for (const [i, action] of app.pendingActions.entries()) {
        if (app.pendingActions.includes(action)) await app.deliverResult(end + i, action);
      }
    },
  },
  {
    name: 'large-value',
    level: 'extension',
    clause: 'Large values',
    rule: 'A value may have up to 1 MiB.',
    needs: 'answers',
    run: async (harness) => {
      await (await harness.start()).deliver(['x'.repeat(1_000_000)], [0]);
    },
  },
  {
    name: 'unknown-fields',
    level: 'must',
    clause: 'Objects',
    rule: 'Unknown fields are ignored.',
    needs: 'answers',
    run: async (harness) => {
      const app = await harness.start();
      await app.deliver(['one'], [0], { more: { colour: 'blue', shape: { type: 3, sides: [1, 2, null] } } });
    },
  },
  {
    name: 'pieces',
    level: 'must',
    clause: 'Streams',
    rule: 'A message ends at its line feed, regardless of how TCP fragments it.',
    needs: 'answers',
    run: async (harness) => {
      const app = await harness.start();
      await app.deliverFragmented('\u{1f600} \u6f22', 3, () => pause(1));
    },
  },
];

/** Sends all values from entry 0 on, the first `silently` of them with `noset`. */
async function runThrough(app: AppRun, values: readonly string[], silently = 0): Promise<string[]> {
  await app.deliver(values.slice(0, silently), entriesFrom(0, silently), { noset: true });
  return app.deliver(values.slice(silently), entriesFrom(silently, values.length - silently));
}

/** Determinism of the application's state. */
const STATES: readonly AppCheck[] = [
  {
    name: 'deterministic',
    level: 'must',
    clause: 'Determinism',
    rule: 'Responses depend only on the values and their order, not on clocks, random numbers or the machine.',
    needs: 'answers',
    run: async (harness) => {
      const first = await runThrough(await harness.start(), harness.values);
      await pause(SECOND_MS);
      const second = await harness.start();
      const hint = second.commits
        ? '. That run began with a snapshot of the initial state, with which `load` must replace the whole database'
        : '';
      compare(harness.values, first, await runThrough(second, harness.values), `in its next run${hint}`);
    },
  },
  {
    name: 'applies-noset',
    level: 'must',
    clause: 'Application protocol',
    rule: 'A value with `noset` changes the state like any other.',
    needs: 'deterministic',
    run: async (harness) => {
      const { values } = harness;
      const half = Math.floor(values.length / 2);
      const first = await runThrough(await harness.start(), values);
      const second = await runThrough(await harness.start(), values, half);
      compare(
        values.slice(half),
        first.slice(half),
        second,
        'when the earlier values were sent with `noset`',
      );
    },
  },
];

/** Connecting to a node that is not the leader. */
const NON_LEADERS: readonly AppCheck[] = [
  {
    name: 'at-a-follower',
    level: 'extension',
    clause: 'Connecting an application',
    rule: 'On a follower, ClientConnectRequest receives a ClientRedirect, and the log is still sent.',
    needs: 'answers',
    run: async (harness) => {
      await (await harness.start('redirect')).deliver(['one'], [0]);
    },
  },
  {
    name: 'without-a-leader',
    level: 'extension',
    clause: 'Connecting an application',
    rule: 'Without a leader, ClientConnectRequest receives no reply, and the log is still sent.',
    needs: 'answers',
    run: async (harness) => {
      await (await harness.start('silence')).deliver(['one'], [0]);
    },
  },
];

/**
 * Call after the application has exited. A node checksums the file as soon as the application responds, so
 * the buffers that a runtime writes at exit come too late.
 */
function expectUnchanged(file: string, acknowledged: Buffer): void {
  const final = readSnapshot(file);
  if (final.equals(acknowledged)) return;
  throw new Violation(
    `the snapshot changed after the response to \`save\`: it had ${acknowledged.length} bytes then, and ` +
      `${final.length} after the application exited. Close the file before responding`,
  );
}

/** Optional features that the application declares in ClientApp. A declared feature must work. */
const ABILITIES: readonly AppCheck[] = [
  {
    name: 'reads',
    level: 'must',
    clause: 'Application protocol',
    rule: 'An application that declares `reads` serves a LogResponse with `read` from its state, including uncommitted changes, without changing it.',
    needs: 'deterministic',
    run: async (harness) => {
      const { values } = harness;
      const entries = entriesFrom(0, values.length);
      const expected = await runThrough(await harness.start(), values);
      const app = await harness.start();
      if (app.features?.reads !== true) {
        throw new Undeclared('the application did not declare `reads` in ClientApp');
      }
      const found: string[] = [];
      for (const entry of entries) {
        await app.deliver(
          values,
          values.map(() => entry),
          { read: true },
        );
        found.push(...(await app.deliver(values.slice(entry, entry + 1), [entry])));
      }
      compare(values, expected, found, 'after serving reads');
      if (app.commits) await expectUncommittedReads(harness);
    },
  },
  {
    name: 'saves',
    level: 'must',
    clause: 'Application protocol',
    rule: 'An application that declares `saves` writes its whole state to the given file before it responds, and resumes from that file in another run.',
    needs: 'deterministic',
    run: async (harness) => {
      const { values } = harness;
      const { saved, rest } = split(values);
      const half = saved.length;
      const entries = entriesFrom(half, rest.length);
      const first = await harness.start();
      if (first.features?.saves !== true) {
        throw new Undeclared('the application did not declare `saves` in ClientApp');
      }
      await runThrough(first, saved);
      const file = harness.newFile();
      const acknowledged = await saveSnapshot(first, file, half);
      const { no } = first;
      const expected = await first.deliver(rest, entries);
      await first.end();
      expectUnchanged(file, acknowledged);
      if (acknowledged.length === 0) {
        throw new Violation(
          'the file is empty: close it before responding to `save`, and write one byte if there is no state',
        );
      }

      const second = await harness.start();
      const error = await second.state('load', file, half);
      if (error !== '') throw new Violation(`the application failed to load its state: ${error}`);
      second.no = no;
      compare(rest, expected, await second.deliver(rest, entries), 'after loading its snapshot');
      await second.end();

      const third = await harness.start();
      third.no = no;
      const without_state = await third.deliver(rest, entries);
      if (without_state.every((response, i) => response === expected[i])) {
        throw new Inconclusive(
          'the responses are the same without the snapshot; pass requests with --value, so that later responses depend on the first half of them',
        );
      }
    },
  },
  {
    name: 'snapshot-any-value',
    level: 'must',
    clause: 'Application protocol',
    rule:
      'A snapshot restores the effect of any value. If its format cannot hold a lone surrogate or NUL, as with ' +
      "Go's encoding/json or a text column, store bytes, or reject such a value before it changes the state.",
    needs: 'any-value',
    run: async (harness) => {
      const first = await harness.start();
      if (first.features?.saves !== true) {
        throw new Inconclusive('the application did not declare `saves` in ClientApp');
      }
      const values = unusualValues(harness.values);
      const end = firstUnused(first) + values.length;
      await deliverEach(first, values, firstUnused(first));
      const file = harness.newFile();
      await saveSnapshot(first, file, end);
      const { no } = first;
      // In the same order, a repeated write could restore a lost value before a later request reveals the loss.
      const probes = [...values, ...harness.values].reverse();
      const probe = async (app: AppRun): Promise<string[][]> => {
        app.no = no;
        const responses = [await readEach(app, probes, end), await deliverEach(app, probes, end)];
        await app.end();
        return responses;
      };
      const expected = await probe(first);

      const second = await harness.start();
      const error = await second.state('load', file, end);
      if (error !== '') throw new Violation(`the application failed to load its state: ${error}`);
      for (const [i, found] of (await probe(second)).entries()) {
        compare(probes, expected[i] ?? [], found, 'after loading its snapshot');
      }
    },
  },
  {
    name: 'own-values',
    level: 'must',
    clause: 'Alarms',
    rule: 'An application that declares `later` responds to its alarms and call results, and schedules the same actions in every run.',
    needs: 'deterministic',
    run: async (harness) => {
      const { values } = harness;
      const first = await harness.start();
      if (first.features?.later !== true) {
        throw new Inconclusive('the application did not declare `later` in ClientApp');
      }
      const expected = await runThrough(first, values);
      const actions = first.pendingActions;
      if (actions.length === 0) {
        throw new Inconclusive(
          'the application scheduled no actions for these values; pass others with --value',
        );
      }
      const deliverAll = async (app: AppRun): Promise<string[]> => {
        const answers: string[] = [];
        for (const [i, one] of actions.entries()) {
          answers.push(...(await app.deliverResult(values.length + i, one)));
        }
        return answers;
      };
      expected.push(...(await deliverAll(first)));
      await pause(SECOND_MS);
      const second = await harness.start();
      const found = [...(await runThrough(second, values)), ...(await deliverAll(second))];
      compare([...values, ...actions.map(({ value }) => value)], expected, found, 'in its next run');
    },
  },
];

/** A save in the background races with the values, and may win. */
const BACKGROUND_SAVE_ROUNDS = 4;

/** Saves and commits that overlap other work. */
const INTERRUPTIONS: readonly AppCheck[] = [
  {
    name: 'background-save',
    level: 'must',
    clause: 'Application protocol',
    rule: 'A snapshot contains no entry that follows the `save`, even if the application executes it before the file is complete.',
    needs: 'saves',
    run: async (harness) => {
      const { saved, rest } = split(harness.values);
      const entries = entriesFrom(saved.length, rest.length);
      for (let round = 0; round < BACKGROUND_SAVE_ROUNDS; round++) {
        const first = await harness.start();
        await runThrough(first, saved);
        const { no } = first;
        const file = harness.newFile();
        const { error, responses } = await first.saveDuring(file, saved.length, rest);
        if (error !== '') throw new Violation(`the application failed to save its state: ${error}`);
        await first.end();

        const second = await harness.start();
        const failure = await second.state('load', file, saved.length);
        if (failure !== '') throw new Violation(`the application failed to load its state: ${failure}`);
        second.no = no;
        const why = 'after loading a snapshot that it wrote while it executed later values';
        compare(rest, responses, await second.deliver(rest, entries), why);
        await second.end();
      }
    },
  },
  {
    name: 'commits',
    level: 'must',
    clause: 'Checkpoints',
    rule: 'After a crash, an application that declares `resume` presents its last committed token, and has exactly the state of that commit.',
    needs: 'deterministic',
    run: async (harness) => {
      const { saved, rest } = split(harness.values);
      const entries = entriesFrom(saved.length, rest.length);
      const first = await harness.start();
      if (!first.commits) throw new Inconclusive('the application did not declare `resume` in ClientApp');
      await runThrough(first, saved);
      await first.commit('first-token', saved.length);
      const { no } = first;
      const expected = await first.deliver(rest, entries);
      await first.kill();

      const second = await resume(harness, 'first-token', saved.length);
      second.no = no;
      compare(rest, expected, await second.deliver(rest, entries), 'after a crash between two commits');
    },
  },
];

/** All checks for applications. */
export const APP_CHECKS: readonly AppCheck[] = [
  ...BASICS,
  ...STATES,
  ...NON_LEADERS,
  ...ABILITIES,
  ...INTERRUPTIONS,
  ...STATE_CHECKS,
];
