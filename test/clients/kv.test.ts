import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import fc from 'fast-check';
import { decodeKvAnswer, encodeKvRequest, KvStore } from '../../clients/typescript/index.js';
import { splitWords } from '../../clients/typescript/args.js';
import { some } from '../faults/support/mode.js';
import { FakeNode, type FakeConnection } from './fake-node.js';
import {
  describeLanguage,
  itOf,
  LANGUAGES,
  PROJECT,
  PYTHON,
  TYPESCRIPT,
  type Language,
  type Program,
} from './languages.js';
import { RunningProgram } from './programs.js';

/** Few keys, so that they meet; and every kind of character. */
const key = fc.constantFrom('a', 'b', '', '__proto__', 'constructor', '\u2028', '😀', '\ud83d', '\ude00');
const word = fc.oneof(
  key,
  fc.string({ unit: 'binary' }),
  fc.string({ unit: fc.constantFrom('"', '\\', '/', '\0', '\u001f', '\u007f', '\ud800', '\udc00') }),
);

/** Long texts are read and written in another way. */
const text = fc.oneof(
  { weight: 3, arbitrary: word },
  fc.tuple(word, word).map(([before, after]) => before + 'plain'.repeat(500) + after),
);

/** The same string, with some of its UTF-16 units escaped as another encoder might. */
const escaped = fc.tuple(word, fc.array(fc.boolean(), { minLength: 1 })).map(([text, choices]) => {
  const units = [...Array(text.length).keys()].map((i) => {
    const unit = text.charCodeAt(i);
    const mustEscape = unit < 0x20 || unit === 0x22 || unit === 0x5c;
    return mustEscape || choices[i % choices.length] ? `\\u${unit.toString(16).padStart(4, '0')}` : text[i];
  });
  return `"${units.join('')}"`;
});
const space = fc.string({ unit: fc.constantFrom(' ', '\t', '\n', '\r'), maxLength: 2 });
const member = fc
  .tuple(
    space,
    fc.oneof(fc.constantFrom('"op"', '"key"', '"value"', '"\\u006fp"'), escaped),
    space,
    fc.oneof(fc.constantFrom('"put"', '"get"', '1', 'null', '{}'), escaped),
    space,
  )
  .map(([a, name, b, text, c]) => `${a}${name}${b}:${b}${text}${c}`);

const value = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ op: fc.constant('put' as const), key, value: text }).map(encodeKvRequest),
  },
  { weight: 3, arbitrary: fc.record({ op: fc.constant('get' as const), key }).map(encodeKvRequest) },
  { weight: 3, arbitrary: fc.array(member, { maxLength: 4 }).map((members) => `{${members.join(',')}}`) },
  fc.json(),
  word,
  fc.constantFrom(
    '[1e400]',
    '{"op":NaN}',
    '\ufeff{}',
    '{"op":"get","key":"a"}\u00a0',
    '['.repeat(20_000),
    '1'.repeat(5000),
    '{"op":"get","key":"a",}',
    "{'op':'get'}",
    '{"op":"get","key":"\t"}',
    '{"op":"get","key":"\\x41"}',
    '{}{}',
  ),
);

describe('the key-value application', () => {
  it('gives what was put last, and what it says can be read', () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(key, text)), key, (puts, wanted) => {
        const store = new KvStore();
        const model = new Map<string, string>();
        for (const [name, text] of puts) {
          const answer = store.apply(encodeKvRequest({ op: 'put', key: name, value: text }));
          expect(decodeKvAnswer(answer)).to.deep.equal({ ok: true, value: text });
          model.set(name, text);
        }
        const found = model.get(wanted);
        const expected = found === undefined ? { ok: false, error: 'not found' } : { ok: true, value: found };
        expect(decodeKvAnswer(store.apply(encodeKvRequest({ op: 'get', key: wanted })))).to.deep.equal(
          expected,
        );
      }),
    );
  });

  it('doesn’t take for an answer what isn’t one', () => {
    for (const text of [
      '',
      'hello',
      'null',
      '1',
      '[]',
      '{}',
      '{"ok":true}',
      '{"ok":false,"value":"a"}',
      '{"ok":1,"value":""}',
    ]) {
      expect(decodeKvAnswer(text), text).to.equal(undefined);
    }
  });

  for (const language of LANGUAGES) {
    describeLanguage(language, () => {
      let node: FakeNode;
      let connection: FakeConnection;
      let program: RunningProgram;

      before(async () => {
        node = await FakeNode.start();
        program = new RunningProgram(language, 'kvapp', [
          '-paxos_addr=127.0.0.1',
          `-paxos_port=${node.port}`,
        ]);
        connection = await node.accept();
        expect(await connection.hear()).to.deep.equal({ type: 11 });
        expect(await connection.hear()).to.deep.equal({ type: 13, reads: true, saves: true });
      });

      after(async () => {
        connection.drop();
        expect((await program.ended()).code).to.equal(0);
        await node.stop();
      });

      it('answers the same bytes as every other language', async () => {
        // The process lives through all runs, and so does the store that it is compared with.
        const store = new KvStore();
        let entry = 0;
        await fc.assert(
          fc.asyncProperty(fc.array(value, { maxLength: 30 }), async (values) => {
            const first = entry;
            for (const text of values)
              connection.say({ type: 12, request: { id: 1, no: ++entry }, entry, value: text });
            for (const [i, text] of values.entries()) {
              const no = first + i + 1;
              expect(await connection.hear()).to.deep.equal({
                type: 14,
                request: { id: 1, no },
                entry: no,
                value: store.apply(text),
              });
            }
          }),
          {
            numRuns: 100 / (language.warm_up ?? 1),
            // Escapes that make another one are text.
            examples: [[['{"op":"put","key":"k","value":"\\u005cu0041\\u005Cn\\\\u0041\\u005c\\u005c"}']]],
          },
        );
      });
    });
  }
});

describe('the state of the key-value application', () => {
  it('is handed on from language to language', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'paxosd-state-'));
    const node = await FakeNode.start();
    const keys = ['a', '', '@', '*', 'x]y', '__proto__', 'é"\\ $(id) \u0000\ud800 \u2028😀'];
    const request = { id: 1, no: 1 };
    try {
      const present = LANGUAGES.filter(({ missing }) => missing === undefined);
      for (const [i, language] of [...present, TYPESCRIPT].entries()) {
        const program = new RunningProgram(language, 'kvapp', [
          '-paxos_addr=127.0.0.1',
          `-paxos_port=${node.port}`,
        ]);
        const connection = await node.accept();
        for (let hellos = 0; hellos < 2; hellos++) await connection.hear();
        const keep = async (what: 'save' | 'load', file: string): Promise<void> => {
          connection.say({ type: 12, entry: 9, [what]: join(folder, file) });
          const done = { type: 14, entry: 9, [what]: join(folder, file) };
          expect(await connection.hear(), language.name).to.deep.equal(done);
        };
        if (i > 0) await keep('load', `${i - 1}`);
        for (const key of keys) {
          const value = encodeKvRequest(i === 0 ? { op: 'put', key, value: `${key}!` } : { op: 'get', key });
          connection.say({ type: 12, request, entry: 1, value });
          const answer = (await connection.hear()) as { value: string };
          expect(decodeKvAnswer(answer.value), language.name).to.deep.equal({ ok: true, value: `${key}!` });
        }
        await keep('save', `${i}`);
        connection.drop();
        expect((await program.ended()).code).to.equal(0);
      }
    } finally {
      await node.stop();
      rmSync(folder, { recursive: true });
    }
  });
});

/** Python's output waits for its end, as it does for most users, whatever is set where the tests run. */
const ask = (language: Language, words: readonly string[]): RunningProgram =>
  new RunningProgram(language, 'kvclient', words, { PYTHONUNBUFFERED: '' });

/** The language's programs, started by a shell: `"$0" "$@"` is the program with its words. */
const within = (language: Language, script: string): Language => ({
  ...language,
  command: (program) => ['sh', '-c', script, ...language.command(program)],
});

describe('the key-value command', () => {
  for (const language of some(3, LANGUAGES)) {
    describeLanguage(language, () => {
      let node: FakeNode;

      beforeEach(async () => {
        node = await FakeNode.start();
      });
      afterEach(() => node.stop());

      /** The value that it asks for, answered with `value`. */
      async function answer(value: string): Promise<unknown> {
        const connection = await node.accept();
        await connection.hear();
        connection.say({ type: 10, request: { id: 1, no: 1 } });
        const { request } = (await connection.hear()) as { request: { value: string } };
        connection.say({ type: 8, request: { id: 1, no: 1 }, entry: 5, value });
        return JSON.parse(request.value);
      }

      it('ends in silence when nobody reads its help', async () => {
        const program = ask(language, ['--help']);
        program.child.stdout.destroy();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '', stderr: '' });
      });

      for (const { unread, value, code } of [
        { unread: 'stdout', value: '{"ok":true,"value":"b"}', code: 0 },
        { unread: 'stderr', value: 'no answer of the key-value application', code: 6 },
      ] as const) {
        it(`says by its exit code what happened when nobody reads its ${unread}`, async () => {
          const program = ask(language, [String(node.port), 'get', 'a']);
          program.child[unread].destroy();
          await answer(value);
          expect(await program.ended()).to.deep.equal({ code, stdout: '', stderr: '' });
        });
      }

      it('says that it happened when the disk for its output is full', async () => {
        const full = within(language, 'exec "$0" "$@" >/dev/full');
        const program = ask(full, [String(node.port), 'put', 'a', 'b']);
        await answer('{"ok":true,"value":"b"}');
        const { code, stderr } = await program.ended();
        expect({ code, stderr }).to.deep.equal({
          code: 6,
          stderr: stderr.match(
            /^kvclient: the request was executed, but the response cannot be printed: .*[Nn]o space left.*\n$/,
          )?.[0],
        });
      });

      it('says by its exit code what happened when the disk for its errors is full, or both are closed', async () => {
        for (const [place, value, code] of [
          ['2>/dev/full', '{"ok":false,"error":"not found"}', 1],
          ['>&- 2>&-', '{"ok":true,"value":"b"}', 0],
        ] as const) {
          const program = ask(within(language, `exec "$0" "$@" ${place}`), [String(node.port), 'get', 'a']);
          await answer(value);
          expect(await program.ended()).to.deep.equal({ code, stdout: '', stderr: '' });
        }
      });

      it('refuses bytes that aren’t UTF-8, and takes the character that stands for them', async () => {
        const latin = within(language, `exec "$0" "$@" "$(printf 'caf\\351')"`);
        const refused = await ask(latin, [String(node.port), 'put', 'a']).ended();
        expect(refused).to.include({ code: 2, stdout: '' });
        expect(refused.stderr).to.include('"café" is not valid UTF-8');
        expect(node.accepted).to.equal(0);
        const program = ask(language, [String(node.port), 'put', 'a', '\ufffd']);
        expect(await answer('{"ok":true,"value":"\ufffd"}')).to.deep.include({ value: '\ufffd' });
        expect(await program.ended()).to.include({ code: 0, stdout: '\ufffd\n' });
      });

      it('takes options behind the words, and prints a command that takes none', async () => {
        const words = ['--', `127.0.0.1:${node.port}`, 'put', 'k', '--timeout-ms', '1'];
        const silent = ask(language, ['--timeout-ms', '300', ...words]);
        const first = await node.accept();
        await first.hear();
        first.say({ type: 10, request: { id: 65_537, no: 1 } });
        const { code, stderr } = await silent.ended();
        expect(code).to.equal(4);
        expect(stderr).to.include(` --ask 65537:1 ${words.join(' ')}\n`);
        const again = ask(language, [String(node.port), 'put', 'k', 'v', '--ask', '65537:1']);
        expect(await (await node.accept()).hear()).to.deep.equal({
          type: 11,
          request: { id: 65_537 },
          watch: true,
        });
        again.kill();
        await again.ended();
      });

      it('tells somebody at a terminal soon what keeps him waiting', async function () {
        if (PYTHON.missing !== undefined) this.skip();
        node.onConnection = (connection): void => {
          connection.say({ type: 16, error: 'no-leader: 1 of 3 nodes is up' });
        };
        const terminal = 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))';
        const atTerminal: Language = {
          ...language,
          command: (program) => ['python3', '-c', terminal, ...language.command(program)],
        };
        const program = ask(atTerminal, ['--timeout-ms', '2500', String(node.port), 'get', 'a']);
        const { code, stdout } = await program.ended();
        expect(stdout).to.match(
          /no-leader: .*1 of 3 nodes is up\r\nRetrying for up to 2500 ms in total\.\r\n.*no-leader/,
        );
        expect(code).to.equal(3);
      });

      it('tells its version, as the application does', async () => {
        const { version } = JSON.parse(readFileSync(`${PROJECT}package.json`, 'utf8')) as { version: string };
        const say = async (program: Program, word: string): Promise<string> => {
          const { code, stdout, stderr } = await new RunningProgram(language, program, [word]).ended();
          expect({ code, stderr }).to.deep.equal({ code: 0, stderr: '' });
          return stdout;
        };
        const [client, app] = [await say('kvclient', '--version'), await say('kvapp', '--version')];
        const help = await say('kvapp', '--help');
        expect([client, app]).to.deep.equal([`${version}\n`, `${version}\n`]);
        expect(help).to.match(/^usage: kvapp/i);
      });
    });
  }
});

describe('the printing application', () => {
  for (const language of LANGUAGES) {
    describeLanguage(language, () => {
      itOf(language, 'has shown what it answered, however slow its reader is', async () => {
        const node = await FakeNode.start();
        try {
          const program = new RunningProgram(language, 'printapp', [], {
            PAXOS_ADDR: '127.0.0.1',
            PAXOS_PORT: `${node.port}`,
          });
          program.child.stdout.pause();
          const connection = await node.accept();
          for (let i = 0; i < 2; i++) await connection.hear();
          // Far more than a pipe and its reader's buffer hold.
          const count = 40;
          const value = 'x'.repeat(20_000);
          for (let entry = 1; entry <= count; entry++)
            connection.say({ type: 12, request: { id: 1, no: entry }, entry, value });
          await connection.hear();
          connection.end();
          program.child.stdout.resume();
          let answered = 1;
          while (await connection.hear().catch(() => undefined)) answered++;
          const { code, stdout } = await program.ended();
          expect(code).to.equal(0);
          expect(stdout.split('\n').length - 1).to.be.within(answered, count);
          expect(stdout).to.match(/"\n$/);
        } finally {
          await node.stop();
        }
      });
    });
  }
});

/** What stands behind the servers; the words that are left, and the options. */
const LINES = [
  ['put k v --timeout-ms 100', 'put k v', '--timeout-ms 100'],
  ['put --ask 1:2 k v --help -V', 'put k v --help -V', '--ask 1:2'],
  ['get k --timeout-ms 100 --ask 1:2', 'get k', '--timeout-ms 100 --ask 1:2'],
  ['put k -- v --timeout-ms 100', 'put k v --timeout-ms 100', ''],
  ['put -- --ask 1:2', 'put --ask 1:2', ''],
  ['put k v -- --ask 1:2', 'put k v --', '--ask 1:2'],
  ['put k --timeout-ms is text --ask', 'put k --timeout-ms is text --ask', ''],
  ['put k --timeout-ms=100', 'put k --timeout-ms=100', ''],
  ['put k --', 'put k --', ''],
  ['put __proto__ x', 'put __proto__ x', ''],
].map((line) => line.map((text) => text.split(' ').filter((word) => word !== '')));

describe('the key-value command’s options behind its words', () => {
  const expected = LINES.map(([, words, options]) => [words, options]);

  it('TypeScript', () => {
    const found = LINES.map(([given = []]) => splitWords(given));
    expect(found.map(({ words, options }) => [words, options])).to.deep.equal(expected);
    expect(splitWords(['put', 'k', '--timeout-ms 100']).options, 'a single word').to.deep.equal([]);
  });

  describeLanguage(PYTHON, () => {
    it('the same', () => {
      const program = `import json, sys, kvclient; print(json.dumps([kvclient.split_words(w) for w in json.load(sys.stdin)]))`;
      const output = execFileSync('python3', ['-B', '-c', program], {
        input: JSON.stringify(LINES.map(([given]) => given)),
        encoding: 'utf8',
        env: { ...process.env, PYTHONPATH: `${PROJECT}clients/python` },
      });
      expect(JSON.parse(output)).to.deep.equal(expected);
    });
  });
});
