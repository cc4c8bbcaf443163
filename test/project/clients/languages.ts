import { spawnSync } from 'node:child_process';
import { PROJECT } from '../../support/project.js';
import { describeUnless, lacks } from '../../support/skipping.js';
import { javaClasses } from './java.js';
import { BUILD_TIMEOUT_MS, NATIVE } from './native.js';

/** The project directory, which is the working directory of all client programs. */
export { PROJECT };

export type Program = 'driver' | 'kvapp' | 'kvclient' | 'printapp';

/** A client language and the commands of its four programs. */
export interface Language {
  readonly name: string;
  readonly command: (program: Program) => readonly [string, ...string[]];
  /** The reason why it cannot be tested on this machine, if any. */
  readonly missing: string | undefined;
  /** Builds its programs. */
  readonly prepare?: () => unknown;
  /** The slowdown factor during startup. The default is 1. */
  readonly warm_up?: number;
  /** The slowdown factor after startup. */
  readonly pace?: number;
  /** Maps the titles of unsupported tests to the reason. */
  readonly lacks?: Readonly<Record<string, string>>;
}

function missingTool(program: string, flag = '--version'): string | undefined {
  return lacks(program, spawnSync(program, [flag]).status === 0);
}

export const TYPESCRIPT: Language = {
  name: 'TypeScript',
  command: (program) => [process.execPath, `dist/clients/typescript/${program}.js`],
  missing: undefined,
};

export const PYTHON: Language = {
  name: 'Python',
  command: (program) => ['python3', '-B', `clients/python/${program}.py`],
  missing: missingTool('python3'),
};

const JAVA_PROGRAMS: Readonly<Record<Program, string>> = {
  driver: 'paxosd.Driver',
  kvapp: 'paxosd.programs.KvApp',
  kvclient: 'paxosd.programs.KvClient',
  printapp: 'paxosd.programs.PrintApp',
};

/** JVM flags that favour startup time, because test programs are short-lived. */
const SHORT_LIVED = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xshare:auto'];

/** Runs a class of the Java client, or of its tests. */
export function javaCommand(name: string): [string, ...string[]] {
  return ['java', ...SHORT_LIVED, '-cp', javaClasses(), name];
}

export const JAVA: Language = {
  name: 'Java',
  command: (program) => javaCommand(JAVA_PROGRAMS[program]),
  missing: missingTool('javac'),
  prepare: javaClasses,
  warm_up: 4,
  lacks: {
    'Each caller that resolves the same outcome has its own timeout':
      'an outcome uses the timeout of the client',
  },
};

const ONE_BY_ONE = 'the shell client waits for each response';
const BYTE_BY_BYTE = 'the shell client reads byte by byte and needs seconds per megabyte';
const BETWEEN_REQUESTS = 'the shell client does not read between requests';
const LEADER_ONLY = 'the shell client sends all reads to the leader';

export const SHELL: Language = {
  name: 'Shell',
  command: (program) => ['bash', `clients/shell/${program}.sh`],
  missing: missingTool('bash') ?? missingTool('openssl', 'version'),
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
    'has printed every value that it responded to, even with a slow reader': BYTE_BY_BYTE,
    'limits requests in flight to 64, and their numbers to a window of 128': ONE_BY_ONE,
    'all fail over when the leader dies': ONE_BY_ONE,
    '… and is not overtaken by a later one with a shorter backoff': ONE_BY_ONE,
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

/** Returns the installed languages and builds them before the suite, outside the timeout of any test. */
export function useLanguages(languages = LANGUAGES): readonly Language[] {
  const installed = languages.filter(({ missing }) => missing === undefined);
  before(function () {
    this.timeout(BUILD_TIMEOUT_MS);
    for (const { prepare } of installed) prepare?.();
  });
  return installed;
}

/** `describe` for one language, skipped with the reason if its tools are missing. */
export function describeLanguage(language: Language, body: () => void): void {
  const { name, missing } = language;
  describeUnless(missing)(name, () => {
    useLanguages([language]);
    body();
  });
}

/** `it`, omitted if the language lacks the tested feature. */
export function itOf(language: Language, title: string, body: () => Promise<void>): void {
  if (!Object.hasOwn(language.lacks ?? {}, title.replaceAll("'", '’'))) it(title, body);
}
