import { spawnSync } from 'node:child_process';
import { PROJECT } from '../support/project.js';
import { javaClasses } from './java.js';
import { BUILD_TIMEOUT_MS, NATIVE } from './native.js';

/** The project's folder: programs of every language are started from there. */
export { PROJECT };

export type Program = 'driver' | 'kvapp' | 'kvclient' | 'printapp';

/** A language that has a client: how its four programs are started. */
export interface Language {
  readonly name: string;
  readonly command: (program: Program) => readonly [string, ...string[]];
  /** Why it can't be tested on this machine; undefined if it can. */
  readonly missing: string | undefined;
  /** Makes what its programs are started from. */
  readonly prepare?: () => unknown;
  /** How many times as long as others its programs take until they run at full speed; 1 if absent. */
  readonly warm_up?: number;
  /** The same of everything that it does, ever. */
  readonly pace?: number;
  /** Titles of tests for which it has no feature, and what it is that it hasn't. */
  readonly lacks?: Readonly<Record<string, string>>;
}

function whatIsMissing(program: string, word = '--version'): string | undefined {
  return spawnSync(program, [word]).status === 0 ? undefined : `${program} is missing`;
}

export const TYPESCRIPT: Language = {
  name: 'TypeScript',
  command: (program) => [process.execPath, `dist/clients/typescript/${program}.js`],
  missing: undefined,
};

export const PYTHON: Language = {
  name: 'Python',
  command: (program) => ['python3', '-B', `clients/python/${program}.py`],
  missing: whatIsMissing('python3'),
};

const JAVA_PROGRAMS: Readonly<Record<Program, string>> = {
  driver: 'paxosd.Driver',
  kvapp: 'paxosd.programs.KvApp',
  kvclient: 'paxosd.programs.KvClient',
  printapp: 'paxosd.programs.PrintApp',
};

/** Programs of tests live for a moment: what makes long ones quicker only holds them up. */
const SHORT_LIVED = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xshare:auto'];

/** Runs a class of the Java client, or of its tests. */
export function javaCommand(name: string): [string, ...string[]] {
  return ['java', ...SHORT_LIVED, '-cp', javaClasses(), name];
}

export const JAVA: Language = {
  name: 'Java',
  command: (program) => javaCommand(JAVA_PROGRAMS[program]),
  missing: whatIsMissing('javac'),
  prepare: javaClasses,
  warm_up: 4,
  lacks: {
    'Each caller that resolves the same outcome has its own timeout':
      'an outcome has the time of the client’s other requests',
  },
};

const ONE_BY_ONE = 'a shell waits for each answer';
const BYTE_BY_BYTE = 'a shell reads byte by byte, and takes seconds over a megabyte';
const BETWEEN_REQUESTS = 'between its requests a shell hears nothing';
const LEADER_ONLY = 'the leader answers its reads';

export const SHELL: Language = {
  name: 'Shell',
  command: (program) => ['bash', `clients/shell/${program}.sh`],
  missing: whatIsMissing('bash') ?? whatIsMissing('openssl', 'version'),
  warm_up: 4,
  pace: 4,
  lacks: {
    'Large values and large numbers': BYTE_BY_BYTE,
    '… applies noset entries without responding, even before ClientConn and in any chunks': BYTE_BY_BYTE,
    'Requests are pipelined and responses are matched by number': ONE_BY_ONE,
    'Messages are split at any byte, or share a line': ONE_BY_ONE,
    'Long responses that arrive together': ONE_BY_ONE,
    'Each caller that resolves the same outcome has its own timeout': ONE_BY_ONE,
    'Large values are sent one at a time': ONE_BY_ONE,
    'Leader failure: the session is resumed and pending requests are retried with the same numbers':
      ONE_BY_ONE,
    'has shown what it answered, however slow its reader is': BYTE_BY_BYTE,
    'keeps 64 on their way, and no number 128 above the oldest unanswered': ONE_BY_ONE,
    'go on together when the leader dies': ONE_BY_ONE,
    'A query of an entry': ONE_BY_ONE,
    'Closing: sent requests are unknown, and unsent ones were not executed': ONE_BY_ONE,
    '… including a retry in another session': ONE_BY_ONE,
    '… as do all requests in flight, in order': ONE_BY_ONE,
    '… until every server reports another cluster: the request fails, and a later one may join that cluster':
      BETWEEN_REQUESTS,
    '… and an outcome is resolved in its own session, on a separate connection': BETWEEN_REQUESTS,
    'A follower read needs no session and falls back to the leader': LEADER_ONLY,
    'A follower read skips an unresponsive node': LEADER_ONLY,
  },
};

export const LANGUAGES: readonly Language[] = [TYPESCRIPT, PYTHON, ...NATIVE, JAVA, SHELL];

/** `describe` for one language, or a skipped one that names what is missing. */
export function describeLanguage(language: Language, body: () => void): void {
  const { name, missing, prepare } = language;
  if (missing !== undefined) describe.skip(`${name} (${missing})`, body);
  else {
    describe(name, () => {
      if (prepare !== undefined) {
        before(function () {
          this.timeout(BUILD_TIMEOUT_MS);
          prepare();
        });
      }
      body();
    });
  }
}

/** `it`, where the language has what the test is about. */
export function itOf({ lacks = {} }: Language, title: string, body: () => Promise<void>): void {
  if (!Object.hasOwn(lacks, title.replaceAll("'", '’'))) it(title, body);
}
