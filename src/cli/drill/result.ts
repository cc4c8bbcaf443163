/** The result of a drill, whose fields are those of `--json`, and its text form. */
import { secondsText } from '../../cluster/program/failover-history.js';
import { IMPORT_GUIDE } from '../../cluster/program/program-status.js';
import { paragraph, table } from '../terminal/columns.js';
import { Exit } from '../terminal/failure.js';

export type Verdict = 'passed' | 'failed' | 'untested';

export const EXIT_CODES: Readonly<Record<Verdict, Exit>> = {
  passed: Exit.Ok,
  failed: Exit.Failed,
  untested: Exit.Usage,
};

export type LikelyCause = 'late-saving' | 'outside-directory' | 'member-differs';

/** Something that the drill cannot show. */
export type Limit = keyof typeof LIMIT_TEXTS;

/** One crash, and the failover to `member`. */
export interface Round {
  readonly member: number;
  readonly address: string;
  result: 'passed' | 'data-missing' | 'service-failed' | 'not-tested';
  /** From the kill until the program accepted connections; null if it did not. */
  outage_ms: number | null;
  /** The number of writes that were checked there, and the IDs of those that were not found. */
  writes: number;
  missing: readonly string[];
}

export interface DrillResult {
  readonly result: Verdict;
  /** Null if the drill has passed. */
  readonly reason: string | null;
  readonly likely_cause: LikelyCause | null;
  readonly rounds: readonly Round[];
  /** The IDs of the acknowledged writes, which remain in the program's data. */
  readonly ids: readonly string[];
  /** The primary before the first crash; null if none was requested. */
  readonly original_primary: number | null;
  /** The primary at the end; null if none is known. */
  readonly primary: number | null;
  /** The value of `--keep`, and the files that a primary has reported as written outside it. */
  readonly replicated_path: string | null;
  readonly unreplicated_paths: readonly string[];
  readonly limits: readonly Limit[];
}

const LIMIT_TEXTS = {
  'other-data': 'Kinds of data that the drill did not write, such as uploads beside a database.',
  'direct-clients':
    "Clients that connect to the program's own port. Their writes do not wait for replication, and they do not " +
    'follow a failover. Bind the program to 127.0.0.1.',
  'machine-failure':
    'The failure or reboot of a machine. Only the program was killed, so a real outage can be longer by the ' +
    'grace period. Reboot each machine once, and repeat the drill.',
  'shared-machine':
    'Files outside the replicated directory. Members on one machine usually share them, so they seem to survive.',
  'manual-delay': 'A program that saves a few seconds late. Use --write and --check to crash it sooner.',
  'command-delay':
    'A program that saves just after it responds. The kill comes some milliseconds after --write exits, which ' +
    'leaves earlier steps of that command even more time. Check in its documentation that it saves first.',
} as const;

export function resultText(result: DrillResult): string {
  const { rounds, limits } = result;
  const rows = rounds.map((round) => [
    `${round.member}`,
    round.address,
    round.outage_ms === null ? '-' : secondsText(round.outage_ms),
    roundText(round),
  ]);
  const was_started = result.original_primary !== null;
  const sentences = [verdictText(result), causeText(result), ...(was_started ? endTexts(result) : [])];
  const limit_lines = limits.map((limit) => paragraph(LIMIT_TEXTS[limit], '- '));
  return [
    was_started ? table([['MEMBER', 'ADDRESS', 'OUTAGE', 'RESULT'], ...rows]) : '',
    sentences.map((text) => paragraph(text)).join(''),
    result.result === 'passed' ? `The drill has not tested:\n${limit_lines.join('')}` : '',
  ]
    .filter((part) => part !== '')
    .join('\n');
}

function roundText({ result, writes, missing }: Round): string {
  switch (result) {
    case 'passed':
      return `passed: ${writes} of ${writes} writes found`;
    case 'data-missing':
      return `FAILED: ${missing.length} of ${writes} writes missing`;
    case 'service-failed':
      return 'FAILED: the program does not work';
    case 'not-tested':
      return 'not tested';
  }
}

function verdictText({ result, reason }: DrillResult): string {
  if (result === 'passed') return 'Passed: the service and every write survived each crash.';
  return `${result === 'failed' ? 'Failed' : 'Could not test'}: ${reason?.replace(/\.$/, '')}.`;
}

function causeText(result: DrillResult): string {
  const { likely_cause, original_primary, replicated_path, rounds } = result;
  const round = rounds.find((one) => one.result === 'data-missing');
  if (round === undefined) return '';
  switch (likely_cause) {
    case 'late-saving':
      return (
        'Likely cause: the program responds before it saves, because the data is missing on member ' +
        `${original_primary} too. Make it write each change to its files before it responds.`
      );
    case 'outside-directory':
      return (
        `Likely cause: the program saves this data outside ${replicated_path}, or under a --keep-ignore pattern, ` +
        `because only member ${original_primary} has it. Before you change any path, follow ${IMPORT_GUIDE}.`
      );
    case 'member-differs':
      return (
        `Likely cause: the program on member ${round.member} reads another path than ${replicated_path}, or lacks a ` +
        'file or setting, because other members have the data. Compare its configuration with theirs.'
      );
    case null:
      return `The cause is unknown. The program may save late, or outside ${replicated_path}.`;
  }
}

function endTexts({ primary, original_primary, unreplicated_paths, ids }: DrillResult): string[] {
  const outside = unreplicated_paths.join(', ');
  return [
    outside === '' ? '' : `The program has written these files, which are not replicated: ${outside}.`,
    placeText(primary, original_primary),
    `You may delete the test data: ${ids.join(', ')}.`,
  ];
}

function placeText(primary: number | null, original: number | null): string {
  if (primary === null) return 'The program is not known to run on any member. "paxosd status" shows why.';
  if (primary === original) return `The program runs on member ${primary}, as before the drill.`;
  return `The program runs on member ${primary}. To return it, run "paxosd move-program ${original}".`;
}
