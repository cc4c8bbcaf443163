import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { FakeNode } from './fake-node.js';
import { codeBlocks, readText } from '../docs/markdown.js';
import { FakeLeader } from './fake-leader.js';
import { buildJavaExample } from './java.js';
import { describeLanguage, JAVA, PROJECT, PYTHON, SHELL, type Language } from './languages.js';
import { RunningProgram } from './programs.js';

const readme = readFileSync(`${PROJECT}clients/README.md`, 'utf8');

/** The first piece of Python under a heading. */
function pythonUnder(heading: string): string {
  const section = readme.slice(readme.indexOf(`## ${heading}\n`));
  return /```python\n(.*?)```/s.exec(section)![1]!;
}

describe('the examples of clients/README.md', () => {
  describeLanguage(PYTHON, () => {
    const folder = mkdtempSync(join(tmpdir(), 'paxosd-readme-'));
    const example: Language = { ...PYTHON, command: () => ['python3', '-B', join(folder, 'example.py')] };
    const env = { PYTHONPATH: `${PROJECT}clients/python` };
    let node: FakeNode;

    beforeEach(async () => {
      node = await FakeNode.start();
    });
    afterEach(() => node.stop());
    after(() => rmSync(folder, { recursive: true }));

    it('a client in ten lines', async () => {
      const source = pythonUnder('A client in ten lines');
      expect(source.trimEnd().split('\n').length).to.be.at.most(10);
      writeFileSync(join(folder, 'example.py'), source.replace('7001,7002,7003', `${node.port}`));
      const program = new RunningProgram(example, 'driver', [], env);
      const connection = await node.accept();
      expect(await connection.hear()).to.deep.equal({ type: 11, watch: true });
      connection.say({ type: 10, request: { id: 1, no: 1 } });
      expect(await connection.hear()).to.deep.equal({ type: 7, request: { id: 1, no: 1, value: 'hello' } });
      connection.say({ type: 8, request: { id: 1, no: 1 }, entry: 5, value: 'HELLO' });
      expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'HELLO 5\n', stderr: '' });
    });

    it('an application in twenty lines', async () => {
      const source = pythonUnder('An application in twenty lines');
      expect(source.trimEnd().split('\n').length).to.be.at.most(20);
      writeFileSync(join(folder, 'example.py'), source);
      const program = new RunningProgram(
        example,
        'driver',
        ['-paxos_addr=127.0.0.1', `-paxos_port=${node.port}`],
        env,
      );
      const connection = await node.accept();
      await connection.hear();
      await connection.hear();
      const talk = [
        ['deposit ann 5', 'ann has 5'],
        ['withdraw ann 7', 'error: ann has only 5'],
        ['withdraw ann 2', 'ann has 3'],
        ['steal ann 2', 'error: unknown command steal'],
      ];
      for (const [value, answer] of talk) {
        connection.say({ type: 12, request: { id: 1, no: 1 }, entry: 1, value });
        expect(await connection.hear()).to.deep.equal({
          type: 14,
          request: { id: 1, no: 1 },
          entry: 1,
          value: answer,
        });
      }
      connection.drop();
      expect((await program.ended()).code).to.equal(0);
    });
  });
});

/** How an example of a language's own README is run. */
interface Example {
  readonly language: Language;
  readonly readme: string;
  readonly fence: string;
  /** Writes it down in a folder, and says how it is started. */
  readonly prepare: (source: string, folder: string) => [string, ...string[]];
  /** What the client prints of the answers to what it asks. */
  readonly prints: readonly string[];
  /** What its application answers to a value that names a seat, and nobody; it changes nothing. */
  readonly question: string;
}

const EXAMPLES: readonly Example[] = [
  {
    language: PYTHON,
    readme: 'clients/python/README.md',
    fence: 'python',
    prepare: (source, folder) => {
      writeFileSync(join(folder, 'example.py'), source);
      return ['python3', '-B', join(folder, 'example.py')];
    },
    prints: ["['answer to one', 'answer to two', 'answer to three']"],
    question: 'error: usage: SEAT NAME',
  },
  {
    language: JAVA,
    readme: 'clients/java/README.md',
    fence: 'java',
    prepare: buildJavaExample,
    prints: ['answer to one', 'answer to two', 'answer to three', 'answer to four'],
    question: 'error: usage: SEAT NAME',
  },
  {
    language: SHELL,
    readme: 'clients/shell/README.md',
    fence: 'bash',
    prepare: (source, folder) => {
      writeFileSync(join(folder, 'example.sh'), source);
      return ['bash', join(folder, 'example.sh')];
    },
    prints: ['answer to any text: "quoted", $HOME, *'],
    question: 'error: say: SEAT NAME',
  },
];

describe('the examples of each language’s README.md', () => {
  for (const { language, readme, fence, prepare, prints, question } of EXAMPLES) {
    describeLanguage(language, () => {
      const [client = '', app = ''] = codeBlocks(readText(readme), fence);
      const folder = mkdtempSync(join(tmpdir(), 'paxosd-readme-'));
      const env = { PYTHONPATH: `${PROJECT}clients/python` };
      after(() => rmSync(folder, { recursive: true }));

      it('a client', async () => {
        const leader = await FakeLeader.start(0, 0);
        try {
          const command = prepare(client.replace('7001,7002,7003', leader.servers.join(',')), folder);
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

      it('an application', async () => {
        const node = await FakeNode.start();
        try {
          const command = prepare(app, folder);
          const place = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: `${node.port}` };
          const program = new RunningProgram({ ...language, command: () => command }, 'driver', [], {
            ...env,
            ...place,
          });
          const connection = await node.accept();
          for (let i = 0; i < 2; i++) await connection.hear();
          for (const [value, answer] of [
            ['', question],
            ['7A', question],
            ['7A ann', '7A is yours'],
            ['7A bob', 'error: 7A is taken'],
            ['7B bob', '7B is yours'],
          ]) {
            connection.say({ type: 12, request: { id: 1, no: 1 }, entry: 1, value });
            const expected = { type: 14, request: { id: 1, no: 1 }, entry: 1, value: answer };
            expect(await connection.hear()).to.deep.equal(expected);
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
