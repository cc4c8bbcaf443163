import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { run, useSandbox } from '../support.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';

/** The command line before and after the Tab key. */
const TYPED: readonly (readonly [string, string])[] = [
  ['paxosd clu', 'paxosd cluster'],
  ['paxosd key cl', 'paxosd key client'],
  ['paxosd help tran', 'paxosd help transfer-leader'],
  ['paxosd completion zs', 'paxosd completion zsh'],
  ['paxosd start --data-d', 'paxosd start --data-dir'],
  // A file and a directory share this prefix. Only the kind that the argument expects is completed.
  ['paxosd start --data-dir he', 'paxosd start --data-dir here.d'],
  ['paxosd start --tls-key here.k', 'paxosd start --tls-key here.key'],
  ['paxosd key client one --role wr', 'paxosd key client one --role write'],
  ['paxosd journal he', 'paxosd journal here.d'],
  ['paxosd key show here.k', 'paxosd key show here.key'],
  // Numbers and the flags of other commands are not completed.
  ['paxosd start --idle-ms he', 'paxosd start --idle-ms he'],
  ['paxosd status --data-d', 'paxosd status --data-d'],
];

interface Shell {
  readonly words: readonly string[];
  /**
   * Loads the completion, defines `shown` to append its arguments to `lines`, and counts its calls in the
   * prompt.
   */
  readonly setup: string;
}

const SHELLS: Readonly<Record<string, Shell>> = {
  bash: {
    words: ['--norc', '--noprofile', '-i'],
    setup: `source completion; n=0; PS1='[$n] '; shown() { echo "$*" >> lines; ((n += 1)); }`,
  },
  zsh: {
    words: ['-f', '-i'],
    setup:
      'autoload -U compinit; compinit -D -u; source completion; setopt prompt_subst; bindkey -e; n=0; ' +
      `PS1='[$n] '; shown() { echo "$*" >> lines; ((n += 1)); }`,
  },
  fish: {
    words: ['--no-config', '-i'],
    setup:
      'source completion; set -g n 0; function fish_prompt; echo "[$n] "; end; ' +
      'function shown; echo "$argv" >> lines; set -g n (math $n + 1); end',
  },
};

/** Runs a program on a pseudo-terminal, because shells complete only there. */
const TERMINAL = ['-c', 'import pty, sys; pty.spawn(sys.argv[1:])'];

describe('paxosd completion', function () {
  this.timeout(60_000);
  const { path } = useSandbox();

  /** Waits until the shell prints `text`. */
  const waitForOutput = async (shell: ChildProcess, text: string): Promise<void> => {
    let received = '';
    while (!received.includes(text)) {
      const [chunk] = (await once(shell.stdout!, 'data', { signal: AbortSignal.timeout(20_000) }).catch(
        (cause: unknown) => {
          throw new Error(`no ${text} in: ${received}`, { cause });
        },
      )) as [Buffer];
      received += chunk.toString();
    }
  };

  for (const [name, { words, setup }] of Object.entries(SHELLS)) {
    itUnless(lacksPrograms(name, 'python3'))(
      `completes commands, flags, files and directories in ${name}`,
      async () => {
        await mkdir(path('here.d'));
        await writeFile(path('here.key'), '');
        await writeFile(path('completion'), (await run('completion', name)).stdout);
        // Without HISTFILE, Bash writes no history at exit, when the directory may already be deleted.
        const env = { PATH: process.env['PATH'], HOME: path('.'), HISTFILE: '', TERM: 'xterm', LC_ALL: 'C' };
        const shell = spawn('python3', [...TERMINAL, name, ...words], { cwd: path('.'), env });
        const ended = once(shell, 'exit');
        try {
          shell.stdin.write(`${setup}\r`);
          await waitForOutput(shell, '[0] ');
          for (const [i, [typed]] of TYPED.entries()) {
            // Ctrl-A moves to the start of the line, so that the line is passed to `shown` instead of being
            // run.
            shell.stdin.write(`${typed}\t\u0001shown \r`);
            await waitForOutput(shell, `[${i + 1}] `);
          }
          const lines = (await readFile(path('lines'), 'utf8')).trimEnd().split('\n');
          // Zsh removes the trailing slash of a directory when a space follows.
          expect(lines.map((line) => line.replace(/\/$/, ''))).to.deep.equal(
            TYPED.map(([, completed]) => completed),
          );
        } finally {
          shell.kill('SIGKILL');
          await ended;
        }
      },
    );
  }

  it('lists the supported shells when given an unknown one', async () => {
    const { code, stderr } = await run('completion', 'tcsh');
    expect(code).to.equal(2);
    expect(stderr).to.match(/bash, zsh, fish/);
  });
});
