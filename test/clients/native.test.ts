import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { codeBlocks, readText } from '../docs/markdown.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, LANGUAGES, type Language } from './languages.js';
import { BUILD_TIMEOUT_MS, buildExample, GO, runTool, RUST } from './native.js';
import { RunningProgram } from './programs.js';

/** What their own tools say of the clients in Go and Rust, and the first programs of those who use them. */

const CLIPPY = ['clippy', '--quiet', '--locked', '--all-targets', '--', '-D', 'warnings'];

for (const { build, block, checks } of [
  {
    build: GO,
    block: 'go',
    checks: [
      ['vet', './...'],
      ['test', './...'],
    ],
  },
  {
    build: RUST,
    block: 'rust,no_run',
    checks: [['fmt', '--check'], ['test', '--quiet', '--locked'], CLIPPY],
  },
] as const) {
  const language = LANGUAGES.find(({ name }) => name === build.name)!;
  describeLanguage(language, () => {
    for (const words of checks) {
      const title = `passes ${build.tool} ${words[0]}`;
      // rustfmt and clippy are optional components of a Rust toolchain.
      const isOptional = words[0] === 'fmt' || words[0] === 'clippy';
      const isMissing = isOptional && spawnSync(build.tool, [words[0], '--version']).status !== 0;
      (isMissing ? it.skip : it)(isMissing ? `${title} (it is missing)` : title, function () {
        this.timeout(BUILD_TIMEOUT_MS);
        runTool(build, words);
      });
    }

    if (build === GO)
      it('is laid out as gofmt does', () => {
        expect(runTool({ ...GO, tool: 'gofmt' }, ['-l', '.'])).to.equal('');
      });

    describe(`the examples of clients/${build.folder}/README.md`, function () {
      this.timeout(BUILD_TIMEOUT_MS);
      const examples = codeBlocks(readText(`clients/${build.folder}/README.md`), block);
      let folder: string;
      let node: FakeNode;

      beforeEach(async () => {
        folder = mkdtempSync(join(tmpdir(), 'paxosd-example-'));
        node = await FakeNode.start();
      });
      afterEach(async () => {
        await node.stop();
        rmSync(folder, { recursive: true });
      });

      const run = (source: string, ...args: readonly string[]): RunningProgram => {
        const program = buildExample(build, source, folder);
        const example: Language = { ...language, command: () => [program] };
        return new RunningProgram(example, 'driver', args);
      };

      it('a client', async () => {
        const program = run(examples[0]!.replace('7001,7002,7003', `${node.port}`));
        const connection = await node.accept();
        expect(await connection.hear()).to.deep.equal({ type: 11, watch: true });
        connection.say({ type: 10, request: { id: 1, no: 1 } });
        expect(await connection.hear()).to.deep.equal({ type: 7, request: { id: 1, no: 1, value: 'hello' } });
        connection.say({ type: 8, request: { id: 1, no: 1 }, entry: 5, value: 'HELLO' });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'HELLO 5\n', stderr: '' });
      });

      it('an application', async () => {
        const program = run(examples[1]!, '-paxos_addr=127.0.0.1', `-paxos_port=${node.port}`);
        const connection = await node.accept();
        for (const type of [11, 13]) expect(await connection.hear()).to.deep.equal({ type });
        for (const [value, answer] of [
          ['deposit ann 5', 'ann has 5'],
          ['withdraw ann 7', 'error: ann has only 5'],
          ['withdraw ann 2', 'ann has 3'],
          ['steal ann 2', 'error: unknown command steal'],
          ['deposit', 'error: say: deposit NAME AMOUNT'],
        ]) {
          const request = { id: 1, no: 1 };
          connection.say({ type: 12, request, entry: 1, value });
          expect(await connection.hear()).to.deep.equal({ type: 14, request, entry: 1, value: answer });
        }
        connection.drop();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '', stderr: '' });
      });
    });
  });
}
