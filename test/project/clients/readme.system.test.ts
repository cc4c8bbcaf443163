import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { substitute } from '../../support/patterns.js';
import { FakeNode } from './fake-node.js';
import { codeBlocks, readText } from '../docs/markdown.js';
import { FakeLeader } from './fake-leader.js';
import { buildJavaExample } from './java.js';
import { describeLanguage, JAVA, PROJECT, PYTHON, SHELL, type Language } from './languages.js';
import { RunningProgram } from './programs.js';

const readme = readFileSync(`${PROJECT}clients/README.md`, 'utf8');

/** Returns the first Python block under a heading. */
function pythonUnder(heading: string): string {
  const section = readme.slice(readme.indexOf(`## ${heading}\n`));
  return /```python\n(.*?)```/s.exec(section)![1]!;
}

describe('the examples of clients/README.md', () => {
  describeLanguage(PYTHON, () => {
    const directory = mkdtempSync(join(tmpdir(), 'paxosd-readme-'));
    const example: Language = { ...PYTHON, command: () => ['python3', '-B', join(directory, 'example.py')] };
    const env = { PYTHONPATH: `${PROJECT}clients/python` };
    let node: FakeNode;

    beforeEach(async () => {
      node = await FakeNode.start();
    });
    afterEach(() => node.stop());
    after(() => rmSync(directory, { recursive: true }));

    it('the client has at most ten lines and prints its response', async () => {
      const source = pythonUnder('A client in ten lines');
      expect(source.trimEnd().split('\n').length).to.be.at.most(10);
      writeFileSync(join(directory, 'example.py'), substitute(source, ['7001,7002,7003', `${node.port}`]));
      const program = new RunningProgram(example, 'driver', [], env);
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

    it('the application has at most twenty lines and responds to each command', async () => {
      const source = pythonUnder('An application in twenty lines');
      expect(source.trimEnd().split('\n').length).to.be.at.most(20);
      writeFileSync(join(directory, 'example.py'), source);
      const program = new RunningProgram(
        example,
        'driver',
        ['-paxos_addr=127.0.0.1', `-paxos_port=${node.port}`],
        env,
      );
      const connection = await node.accept();
      await connection.receive();
      await connection.receive();
      const exchanges = [
        ['deposit ann 5', 'ann has 5'],
        ['withdraw ann 7', 'error: ann has only 5'],
        ['withdraw ann 2', 'ann has 3'],
        ['steal ann 2', 'error: usage: deposit|withdraw NAME AMOUNT'],
      ];
      for (const [value, response] of exchanges) {
        connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 1, value });
        expect(await connection.receive()).to.deep.equal({
          type: 14,
          request: { id: 1, no: 1 },
          entry: 1,
          value: response,
        });
      }
      connection.drop();
      expect((await program.ended()).code).to.equal(0);
    });
  });
});

/** The configuration for running the examples in a language's README. */
interface Example {
  readonly language: Language;
  readonly readme: string;
  readonly fence: string;
  /** Writes the source into a directory and returns its command. */
  readonly prepare: (source: string, directory: string) => [string, ...string[]];
  /** The expected output of the client. */
  readonly prints: readonly string[];
  /** The application's response to a value without a name. */
  readonly usage: string;
}

const EXAMPLES: readonly Example[] = [
  {
    language: PYTHON,
    readme: 'clients/python/README.md',
    fence: 'python',
    prepare: (source, directory) => {
      writeFileSync(join(directory, 'example.py'), source);
      return ['python3', '-B', join(directory, 'example.py')];
    },
    prints: ["['answer to one', 'answer to two', 'answer to three']"],
    usage: 'error: usage: SEAT NAME',
  },
  {
    language: JAVA,
    readme: 'clients/java/README.md',
    fence: 'java',
    prepare: buildJavaExample,
    prints: ['answer to one', 'answer to two', 'answer to three', 'answer to four'],
    usage: 'error: usage: SEAT NAME',
  },
  {
    language: SHELL,
    readme: 'clients/shell/README.md',
    fence: 'bash',
    prepare: (source, directory) => {
      writeFileSync(join(directory, 'example.sh'), source);
      return ['bash', join(directory, 'example.sh')];
    },
    prints: ['answer to any text: "quoted", $HOME, *'],
    usage: 'error: usage: SEAT NAME',
  },
];

describe('the examples of each language’s README.md', () => {
  for (const { language, readme, fence, prepare, prints, usage } of EXAMPLES) {
    describeLanguage(language, () => {
      const [client = '', app = ''] = codeBlocks(readText(readme), fence);
      const directory = mkdtempSync(join(tmpdir(), 'paxosd-readme-'));
      const env = { PYTHONPATH: `${PROJECT}clients/python` };
      after(() => rmSync(directory, { recursive: true }));

      it('the client prints its responses', async () => {
        const leader = await FakeLeader.start(0, 0);
        try {
          const command = prepare(client.replace('7001,7002,7003', leader.servers.join(',')), directory);
          const program = new RunningProgram({ ...language, command: () => command }, 'driver', [], env);
          const { code, stdout, stderr } = await program.ended();
          expect({ code, stdout, stderr }).to.deep.equal({
            code: 0,
            stdout: `${prints.join('\n')}\n`,
            stderr: '',
          });
        } finally {
          await leader.stop();
        }
      });

      it('the application books free seats and rejects taken seats and invalid values', async () => {
        const node = await FakeNode.start();
        try {
          const command = prepare(app, directory);
          const address = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: `${node.port}` };
          const program = new RunningProgram({ ...language, command: () => command }, 'driver', [], {
            ...env,
            ...address,
          });
          const connection = await node.accept();
          for (let i = 0; i < 2; i++) await connection.receive();
          for (const [value, response] of [
            ['', usage],
            ['7A', usage],
            ['7A ann', '7A is yours'],
            ['7A bob', 'error: 7A is taken'],
            ['7B bob', '7B is yours'],
          ]) {
            connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 1, value });
            const expected = { type: 14, request: { id: 1, no: 1 }, entry: 1, value: response };
            expect(await connection.receive()).to.deep.equal(expected);
          }
          connection.drop();
          expect((await program.ended()).code).to.equal(0);
        } finally {
          await node.stop();
        }
      });
    });
  }
});
