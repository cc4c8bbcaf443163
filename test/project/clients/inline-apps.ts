import { PROJECT } from '../../support/project.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { buildJavaExample } from './java.js';
import { describeLanguage, LANGUAGES } from './languages.js';
import { BUILD_TIMEOUT_MS, buildExample, GO, RUST } from './native.js';
import { RunningProgram } from './programs.js';

/** Turns an application's source into its command. Except in the compiled languages, the SDK is already imported. */
const COMMANDS = {
  typescript: (source) => [
    process.execPath,
    '--input-type=module',
    '-e',
    `import { runApp } from '${PROJECT}dist/clients/typescript/app.js';\n${source}`,
  ],
  python: (source) => [
    'python3',
    '-B',
    '-c',
    `import sys; sys.path.insert(0, "${PROJECT}clients/python"); from paxosd_client import run_app\n${source}`,
  ],
  shell: (source) => [
    'bash',
    '-c',
    `set -euo pipefail; IFS=:; source '${PROJECT}clients/shell/paxosd.sh'\n${source}`,
  ],
  go: (source, directory) => [buildExample(GO, source, directory)],
  rust: (source, directory) => [buildExample(RUST, source, directory)],
  java: (source, directory) => buildJavaExample(source, directory),
} satisfies Record<string, (source: string, directory: string) => [string, ...string[]]>;

type Name = keyof typeof COMMANDS;

/**
 * Declares the tests of `body` for each language in `sources`. `start` runs that application against a node at a
 * loopback port, until the end of the test.
 */
export function describeInlineApps(
  title: string,
  sources: Partial<Record<Name, string>>,
  body: (start: (port: number, variables?: NodeJS.ProcessEnv) => RunningProgram, name: Name) => void,
): void {
  describe(title, function () {
    this.timeout(BUILD_TIMEOUT_MS);
    const directory = useTempDirectory('suite');
    let program: RunningProgram | undefined;
    afterEach(() => program?.kill());

    for (const [name, source] of Object.entries(sources) as [Name, string][]) {
      const language = LANGUAGES.find((one) => one.name.toLowerCase() === name)!;
      let built: [string, ...string[]] | undefined;
      const start = (port: number, variables = {}): RunningProgram => {
        const command = built ?? COMMANDS[name](source, directory());
        built = command;
        const env = { ...variables, PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: String(port) };
        return (program = new RunningProgram({ ...language, command: () => command }, 'kvapp', [], env));
      };
      describeLanguage(language, () => body(start, name));
    }
  });
}
