import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { decodeKvAnswer, encodeKvRequest, KvStore } from '../../../clients/typescript/index.js';
import { splitWords } from '../../../clients/typescript/args.js';
import { EVERY, some } from '../../support/depth.js';
import { skipIf } from '../../support/skipping.js';
import { FakeNode, STEP_TIMEOUT_MS, type FakeConnection } from './fake-node.js';
import {
  describeLanguage,
  itOf,
  LANGUAGES,
  PROJECT,
  PYTHON,
  TYPESCRIPT,
  useLanguages,
  type Language,
  type Program,
} from './languages.js';
import { RunningProgram } from './programs.js';

/** Few keys, so that they collide, covering every kind of character. */
const key = fc.constantFrom('a', 'b', '', '__proto__', 'constructor', '\u2028', '😀', '\ud83d', '\ude00');
const word = fc.oneof(
  key,
  fc.string({ unit: 'binary' }),
  fc.string({ unit: fc.constantFrom('"', '\\', '/', '\0', '\u001f', '\u007f', '\ud800', '\udc00') }),
);

/** Long strings use a separate encoding and decoding path. */
const text = fc.oneof(
  { weight: 3, arbitrary: word },
  fc.tuple(word, word).map(([before, after]) => before + 'plain'.repeat(500) + after),
);

/** The same string, with some of its UTF-16 units escaped as another encoder might. */
const escaped = fc.tuple(word, fc.array(fc.boolean(), { minLength: 1 })).map(([text, choices]) => {
  const units = [...Array(text.length).keys()].map((i) => {
    const unit = text.charCodeAt(i);
    const must_escape = unit < 0x20 || unit === 0x22 || unit === 0x5c;
    return must_escape || choices[i % choices.length] ? `\\u${unit.toString(16).padStart(4, '0')}` : text[i];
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
  it('returns the last value put, in a response that can be decoded', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(key, text)), key, (puts, wanted) => {
        const store = new KvStore();
        const model = new Map<string, string>();
        for (const [name, text] of puts) {
          const response = store.apply(encodeKvRequest({ op: 'put', key: name, value: text }));
          expect(decodeKvAnswer(response)).to.deep.equal({ ok: true, value: text });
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

  it('decodes a malformed response as undefined', () => {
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
        expect(await connection.receive()).to.deep.equal({ type: 11 });
        expect(await connection.receive()).to.deep.equal({ type: 13, reads: true, saves: true });
      });

      after(async () => {
        connection.drop();
        expect((await program.ended()).code).to.equal(0);
        await node.stop();
      });

      it('returns byte-identical responses to the reference implementation', async () => {
        // The process and the reference store both persist across runs.
        const store = new KvStore();
        let entry = 0;
        await fc.assert(
          fc.property(fc.array(value, { maxLength: 30 }), async (values) => {
            const first = entry;
            for (const text of values) {
              connection.send({ type: 12, request: { id: 1, no: ++entry }, entry, value: text });
            }
            for (const [i, text] of values.entries()) {
              const no = first + i + 1;
              expect(await connection.receive()).to.deep.equal({
                type: 14,
                request: { id: 1, no },
                entry: no,
                value: store.apply(text),
              });
            }
          }),
          {
            numRuns: (EVERY ? 100 : 20) / (language.warm_up ?? 1),
            // An escaped backslash does not start another escape.
            examples: [[['{"op":"put","key":"k","value":"\\u005cu0041\\u005Cn\\\\u0041\\u005c\\u005c"}']]],
          },
        );
      });
    });
  }
});

describe('the state of the key-value application', () => {
  const present = useLanguages();

  it('can be saved in one language and loaded in the next', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'paxosd-state-'));
    const node = await FakeNode.start();
    const keys = ['a', '', '@', '*', 'x]y', '__proto__', 'é"\\ $(id) \u0000\ud800 \u2028😀'];
    const request = { id: 1, no: 1 };
    try {
      for (const [i, language] of [...present, TYPESCRIPT].entries()) {
        const program = new RunningProgram(language, 'kvapp', [
          '-paxos_addr=127.0.0.1',
          `-paxos_port=${node.port}`,
        ]);
        const connection = await node.accept();
        for (let hellos = 0; hellos < 2; hellos++) await connection.receive();
        const transfer = async (operation: 'save' | 'load', file: string): Promise<void> => {
          connection.send({ type: 12, entry: 9, [operation]: join(directory, file) });
          const done = { type: 14, entry: 9, [operation]: join(directory, file) };
          expect(await connection.receive(), language.name).to.deep.equal(done);
        };
        if (i > 0) await transfer('load', `${i - 1}`);
        for (const key of keys) {
          const value = encodeKvRequest(i === 0 ? { op: 'put', key, value: `${key}!` } : { op: 'get', key });
          connection.send({ type: 12, request, entry: 1, value });
          const response = (await connection.receive()) as { value: string };
          expect(decodeKvAnswer(response.value), language.name).to.deep.equal({ ok: true, value: `${key}!` });
        }
        await transfer('save', `${i}`);
        connection.drop();
        expect((await program.ended()).code).to.equal(0);
      }
    } finally {
      await node.stop();
      rmSync(directory, { recursive: true });
    }
  });
});

/** Runs kvclient with Python's default output buffering, regardless of the test environment. */
const kvclient = (language: Language, args: readonly string[]): RunningProgram =>
  new RunningProgram(language, 'kvclient', args, { PYTHONUNBUFFERED: '' });

/** Wraps the language's programs in a shell script, in which `"$0" "$@"` is the command. */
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

      /** Responds to the next request with `value` and returns the parsed request. */
      async function response(value: string): Promise<unknown> {
        const connection = await node.accept();
        await connection.receive();
        connection.send({ type: 10, request: { id: 1, no: 1 } });
        const { request } = (await connection.receive()) as { request: { value: string } };
        connection.send({ type: 8, request: { id: 1, no: 1 }, entry: 5, value });
        return JSON.parse(request.value);
      }

      it('exits with code 0 and no error when its help goes to a closed pipe', async () => {
        const program = kvclient(language, ['--help']);
        program.child.stdout.destroy();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '', stderr: '' });
      });

      for (const { unread, value, code } of [
        { unread: 'stdout', value: '{"ok":true,"value":"b"}', code: 0 },
        { unread: 'stderr', value: 'no answer of the key-value application', code: 6 },
      ] as const) {
        it(`reports the outcome in its exit code when its ${unread} is closed`, async () => {
          const program = kvclient(language, [String(node.port), 'get', 'a']);
          program.child[unread].destroy();
          await response(value);
          expect(await program.ended()).to.deep.equal({ code, stdout: '', stderr: '' });
        });
      }

      it('reports that the request was executed when standard output is on a full disk', async () => {
        const full = within(language, 'exec "$0" "$@" >/dev/full');
        const program = kvclient(full, [String(node.port), 'put', 'a', 'b']);
        await response('{"ok":true,"value":"b"}');
        const { code, stderr } = await program.ended();
        expect({ code, stderr }).to.deep.equal({
          code: 6,
          stderr: stderr.match(
            /^kvclient: the request was executed, but the response cannot be printed: .*[Nn]o space left.*\n$/,
          )?.[0],
        });
      });

      it('reports the outcome in its exit code when standard error is full or both streams are closed', async () => {
        for (const [place, value, code] of [
          ['2>/dev/full', '{"ok":false,"error":"not found"}', 1],
          ['>&- 2>&-', '{"ok":true,"value":"b"}', 0],
        ] as const) {
          const program = kvclient(within(language, `exec "$0" "$@" ${place}`), [
            String(node.port),
            'get',
            'a',
          ]);
          await response(value);
          expect(await program.ended()).to.deep.equal({ code, stdout: '', stderr: '' });
        }
      });

      it('rejects an argument that is not UTF-8, but accepts a literal U+FFFD', async () => {
        const latin = within(language, `exec "$0" "$@" "$(printf 'caf\\351')"`);
        const refused = await kvclient(latin, [String(node.port), 'put', 'a']).ended();
        expect(refused).to.include({ code: 2, stdout: '' });
        expect(refused.stderr).to.include('"café" is not valid UTF-8');
        expect(node.accepted).to.equal(0);
        const program = kvclient(language, [String(node.port), 'put', 'a', '\ufffd']);
        expect(await response('{"ok":true,"value":"\ufffd"}')).to.deep.include({ value: '\ufffd' });
        expect(await program.ended()).to.include({ code: 0, stdout: '\ufffd\n' });
      });

      it('accepts trailing options, and prints a retry command that preserves the arguments', async () => {
        const args = ['--', `127.0.0.1:${node.port}`, 'put', 'k', '--timeout-ms', '1'];
        node.onConnection = (connection): void => {
          const openSession = (): void => connection.send({ type: 10, request: { id: 65_537, no: 1 } });
          connection.receive().then(openSession, () => undefined);
        };
        // On a busy machine, a short timeout expires before the request is sent, which has exit code 3 or 5.
        let [code, stderr] = [3 as number | null, ''];
        for (
          let timeout_ms = 300;
          (code === 3 || code === 5) && timeout_ms < STEP_TIMEOUT_MS;
          timeout_ms *= 4
        ) {
          ({ code, stderr } = await kvclient(language, ['--timeout-ms', `${timeout_ms}`, ...args]).ended());
        }
        expect(code, stderr).to.equal(4);
        expect(stderr).to.include(` --ask 65537:1 ${args.join(' ')}\n`);
        await node.stop();
        node = await FakeNode.start();
        const again = kvclient(language, [String(node.port), 'put', 'k', 'v', '--ask', '65537:1']);
        expect(await (await node.accept()).receive()).to.deep.equal({
          type: 11,
          request: { id: 65_537 },
          watch: true,
        });
        again.kill();
        await again.ended();
      });

      it('prints the cause of a delay early when it runs in a terminal', async function () {
        skipIf(this, PYTHON.missing);
        node.onConnection = (connection): void => {
          connection.send({ type: 16, error: 'no-leader: 1 of 3 nodes is up' });
        };
        const terminal = 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))';
        const atTerminal: Language = {
          ...language,
          command: (program) => ['python3', '-c', terminal, ...language.command(program)],
        };
        const program = kvclient(atTerminal, ['--timeout-ms', '2500', String(node.port), 'get', 'a']);
        const { code, stdout } = await program.ended();
        expect(stdout).to.match(
          /no-leader: .*1 of 3 nodes is up\r\nRetrying for up to 2500 ms in total\.\r\n.*no-leader/,
        );
        expect(code).to.equal(3);
      });

      it('prints the package version, as kvapp does', async () => {
        const { version } = JSON.parse(readFileSync(`${PROJECT}package.json`, 'utf8')) as { version: string };
        const outputOf = async (program: Program, word: string): Promise<string> => {
          const { code, stdout, stderr } = await new RunningProgram(language, program, [word]).ended();
          expect({ code, stderr }).to.deep.equal({ code: 0, stderr: '' });
          return stdout;
        };
        const [client, app] = [await outputOf('kvclient', '--version'), await outputOf('kvapp', '--version')];
        const help = await outputOf('kvapp', '--help');
        expect([client, app]).to.deep.equal([`${version}\n`, `${version}\n`]);
        expect(help).to.match(/^usage: kvapp/i);
      });
    });
  }
});

describe('the printing application', () => {
  for (const language of some(2, LANGUAGES)) {
    describeLanguage(language, () => {
      itOf(language, 'has printed every value that it responded to, even with a slow reader', async () => {
        const node = await FakeNode.start();
        try {
          const program = new RunningProgram(language, 'printapp', [], {
            PAXOS_ADDR: '127.0.0.1',
            PAXOS_PORT: `${node.port}`,
          });
          program.child.stdout.pause();
          const connection = await node.accept();
          for (let i = 0; i < 2; i++) await connection.receive();
          // Far more than a pipe and its reader's buffer hold.
          const count = 40;
          const value = 'x'.repeat(20_000);
          for (let entry = 1; entry <= count; entry++) {
            connection.send({ type: 12, request: { id: 1, no: entry }, entry, value });
          }
          await connection.receive();
          connection.end();
          program.child.stdout.resume();
          let responses = 1;
          while (await connection.receive().catch(() => undefined)) responses++;
          const { code, stdout } = await program.ended();
          expect(code).to.equal(0);
          expect(stdout.split('\n').length - 1).to.be.within(responses, count);
          expect(stdout).to.match(/"\n$/);
        } finally {
          await node.stop();
        }
      });
    });
  }
});

/** Each row has the arguments after the servers, then the expected operands and options. */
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

describe('trailing options of the key-value command', () => {
  const expected = LINES.map(([, args, options]) => [args, options]);

  it('are separated from the operands in TypeScript', () => {
    const found = LINES.map(([given = []]) => splitWords(given));
    expect(found.map(({ words, options }) => [words, options])).to.deep.equal(expected);
    expect(splitWords(['put', 'k', '--timeout-ms 100']).options, 'a single word').to.deep.equal([]);
  });

  describeLanguage(PYTHON, () => {
    it('are separated from the operands', () => {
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
