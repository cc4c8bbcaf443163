import { spawnSync } from 'node:child_process';
import { expect } from 'chai';
import { codeBlocks, readText } from '../docs/markdown.js';
import { substitute } from '../../support/patterns.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, LANGUAGES, type Language } from './languages.js';
import { BUILD_TIMEOUT_MS, buildExample, GO, runTool, RUST } from './native.js';
import { RunningProgram } from './programs.js';
import { itUnless, lacks } from '../../support/skipping.js';

/** Runs the linters and unit tests of the Go and Rust clients, and the examples in their READMEs. */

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
    for (const args of checks) {
      const title = `passes ${build.tool} ${args[0]}`;
      // rustfmt and clippy are optional components of a Rust toolchain.
      const is_optional = args[0] === 'fmt' || args[0] === 'clippy';
      const is_missing = is_optional && spawnSync(build.tool, [args[0], '--version']).status !== 0;
      itUnless(lacks(`${build.tool} ${args[0]}`, !is_missing))(title, function () {
        this.timeout(BUILD_TIMEOUT_MS);
        runTool(build, args);
      });
    }

    if (build === GO) {
      it('is formatted with gofmt', () => {
        expect(runTool({ ...GO, tool: 'gofmt' }, ['-l', '.'])).to.equal('');
      });
    }

    describe(`the examples of clients/${build.directory}/README.md`, function () {
      this.timeout(BUILD_TIMEOUT_MS);
      const examples = codeBlocks(readText(`clients/${build.directory}/README.md`), block);
      const directory = useTempDirectory();
      let node: FakeNode;

      beforeEach(async () => {
        node = await FakeNode.start();
      });
      afterEach(async () => {
        await node.stop();
      });

      const run = (source: string, ...args: readonly string[]): RunningProgram => {
        const program = buildExample(build, source, directory());
        const example: Language = { ...language, command: () => [program] };
        return new RunningProgram(example, 'driver', args);
      };

      it('the client sends a request and prints the response', async () => {
        const program = run(substitute(examples[0]!, ['7001,7002,7003', `${node.port}`]));
        const connection = await node.accept();
        expect(await connection.receive()).to.deep.equal({ type: 11, watch: true });
        connection.send({ type: 10, request: { id: 1, no: 1 } });
        expect(await connection.receive()).to.deep.equal({
          type: 7,
          request: { id: 1, no: 1, value: 'hello' },
        });
        connection.send({ type: 8, request: { id: 1, no: 1 }, entry: 5, value: 'HELLO' });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'HELLO 5\n', stderr: '' });
      });

      it('the application responds to valid and invalid commands', async () => {
        const program = run(examples[1]!, '-paxos_addr=127.0.0.1', `-paxos_port=${node.port}`);
        const connection = await node.accept();
        for (const type of [11, 13]) expect(await connection.receive()).to.deep.equal({ type });
        for (const [value, response] of [
          ['deposit ann 5', 'ann has 5'],
          ['withdraw ann 7', 'error: ann has only 5'],
          ['withdraw ann 2', 'ann has 3'],
          ['steal ann 2', 'error: unknown command steal'],
          ['deposit', 'error: usage: deposit NAME AMOUNT'],
        ]) {
          const request = { id: 1, no: 1 };
          connection.send({ type: 12, request, entry: 1, value });
          expect(await connection.receive()).to.deep.equal({ type: 14, request, entry: 1, value: response });
        }
        connection.drop();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '', stderr: '' });
      });
    });
  });
}
