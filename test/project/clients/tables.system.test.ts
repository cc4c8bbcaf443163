import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { certaintyOf, ERROR_CODES, MAX_VALUE_COST, valueCost } from '../../../clients/typescript/index.js';
import { ERROR_CODES as CORE_CODES } from '../../../src/core/types/errors.js';
import { MAX_LARGE_VALUE_COST as CORE_COST, valueCost as coreCost } from '../../../src/core/types/limits.js';
import { formatServer, serversIn } from '../../../clients/typescript/messages.js';
import { describeLanguage, JAVA, javaCommand, PROJECT, PYTHON } from './languages.js';

/**
 * Evaluates a Python expression with the client module as `p` and `input` as `given`, and returns the result.
 */
function python(expression: string, input: unknown = null): unknown {
  const program = `import json, sys, paxosd_client as p; given = json.load(sys.stdin); print(json.dumps(${expression}))`;
  const output = execFileSync('python3', ['-B', '-c', program], {
    input: JSON.stringify(input),
    encoding: 'utf8',
    env: { ...process.env, PYTHONPATH: `${PROJECT}clients/python` },
  });
  return JSON.parse(output);
}

/** Applies an operation of the Java client to each text. */
function java(operation: string, texts: readonly string[]): unknown[] {
  const [command, ...args] = javaCommand('paxosd.Tables');
  const input = texts.map((one) => `${JSON.stringify(one)}\n`).join('');
  const output = execFileSync(command, [...args, operation], { input, encoding: 'utf8' });
  return output
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
}

/** Returns the parsed value in an array, or an empty array for invalid JSON. */
function parsed(json: string): unknown[] {
  try {
    // Java integers have no -0.
    return [JSON.parse(json, (_, value: unknown) => (value === 0 ? 0 : value))];
  } catch {
    return [];
  }
}

const text = fc.string({
  unit: fc.oneof(
    fc.constantFrom('"', '\\', '/', '<', '&', '\0', '\u007f', ' ', 'a'),
    fc.string({ unit: 'binary', maxLength: 1 }),
  ),
});

describe('definitions that the clients duplicate from the core', () => {
  it('TypeScript has the same error codes and certainties', () => {
    expect(ERROR_CODES).to.deep.equal(CORE_CODES);
  });

  it('TypeScript treats any unrecognized error code as an unknown outcome', () => {
    for (const code of ['of-another-age', '', 'constructor', '__proto__', 'toString']) {
      expect(certaintyOf(code), code).to.equal('unknown');
    }
  });

  it('TypeScript computes the same value cost', async () => {
    expect(MAX_VALUE_COST).to.equal(CORE_COST);
    await fc.assert(fc.property(text, (value) => valueCost(value) === coreCost(value)));
  });

  describeLanguage(PYTHON, () => {
    it('has the same error codes and certainties', () => {
      expect(python('p.ERROR_CODES')).to.deep.equal(CORE_CODES);
    });

    it('computes the same value cost', async () => {
      expect(python('p.MAX_VALUE_COST')).to.equal(CORE_COST);
      const values = await fc.sample(text, { numRuns: 300 });
      expect(python('[p.value_cost(value) for value in given]', values)).to.deep.equal(values.map(coreCost));
    });
  });
});

describe('the utilities of the Java client', () => {
  describeLanguage(JAVA, () => {
    it('have the error codes and certainties of the core', () => {
      const codes = [...Object.keys(CORE_CODES), 'of-another-age'];
      expect(java('certainty', codes)).to.deep.equal([...Object.values(CORE_CODES), 'unknown']);
    });

    it('compute the same value cost as the core', async () => {
      const values = await fc.sample(text, { numRuns: 300 });
      expect(java('cost', values)).to.deep.equal(values.map(coreCost));
    });

    it('parse and serialize JSON like JavaScript', async () => {
      const right = fc
        .json({ maxDepth: 5, stringUnit: 'grapheme' })
        .filter((json) => !/\d{16}|[.eE]/.test(json));
      const marks = ['{', '}', '[', ']', ',', ':', '"', ' ', '\n', '\t', '\u00a0', '-', '0', '12', '01'];
      const tokens = fc.constantFrom(...marks, '"a"', 'null', 'true', '"\\u00e9"', '\\x');
      const wrong = fc.array(tokens, { maxLength: 9 }).map((all) => all.join(''));
      const texts = [
        ...(await fc.sample(right, { numRuns: 500 })),
        ...(await fc.sample(wrong, { numRuns: 1500 })),
        '[-0]',
        '"\\ud83d\\ude00\\ud800"',
        '1e400',
      ];
      expect(java('json', texts.slice(0, -1))).to.deep.equal(texts.slice(0, -1).map(parsed));
      expect(java('json', ['['.repeat(100_000), '{"a":1.5e1}'])).to.deep.equal([[], [{ a: 15 }]]);
    });
  });
});

describe('server address parsing', () => {
  const members = 'db.example:7001,[::1]:7002,[fe80::1%lo]:3,10.0.0.1:4,nowhere,:5,a:0';
  const addresses = [
    ['db.example', 7001],
    ['::1', 7002],
    ['fe80::1%lo', 3],
    ['10.0.0.1', 4],
  ];

  it('TypeScript accepts bracketed IPv6 addresses', () => {
    expect(serversIn(members).map(({ host, port }) => [host, port])).to.deep.equal(addresses);
    expect(formatServer({ host: '::1', port: 7002 })).to.equal('[::1]:7002');
  });

  describeLanguage(PYTHON, () => {
    it('accepts bracketed IPv6 addresses', () => {
      expect(python('p.parse_servers("db.example:7001,[::1]:7002,[fe80::1%lo]:3,10.0.0.1:4")')).to.deep.equal(
        addresses,
      );
      expect(python('p.format_server(("::1", 7002))')).to.equal('[::1]:7002');
    });
  });

  describeLanguage(JAVA, () => {
    it('accepts bracketed IPv6 addresses', () => {
      expect(java('servers', [members])).to.deep.equal([addresses]);
    });
  });
});

/** The public names of the Python module. None may ever be removed. */
const PYTHON_NAMES = `
  APP_RESPONSE ASK_AGAIN Answer AppError AppHandler AppRequest Asked CLIENT_APP CLIENT_CONN CLIENT_CONNECT_REQUEST
  CLIENT_REDIRECT CLIENT_REQUEST CLIENT_RESPONSE Client DefiniteError ERROR ERROR_CODES ExecutedError FIRST_BACKOFF_MS
  GO_ELSEWHERE LOG_RESPONSE LONGEST_BACKOFF_MS MAX_LINE_BYTES MAX_REDIRECTS MAX_SAFE_INTEGER MAX_VALUE_COST
  NUMBER_WINDOW ProtocolError Received RequestError SESSION_OVER Server Session UNREACHABLE UnknownOutcomeError
  backoff_ms certainty_of decode_line encode_line format_server parse_error_text parse_servers read_app_address
  request_error run_app serve_app to_json value_cost well_formed`
  .trim()
  .split(/\s+/);

describe('the dependencies of the clients', () => {
  const typescript = `${PROJECT}clients/typescript/`;
  const files = readdirSync(typescript, { recursive: true, encoding: 'utf8' });
  for (const file of files.filter((name) => name.endsWith('.ts'))) {
    it(`typescript/${file} imports only node: modules, split2 and sibling files`, () => {
      const source = readFileSync(typescript + file, 'utf8');
      const imported = [...source.matchAll(/\bfrom '([^']+)'|\bimport\('([^']+)'\)/g)].map(
        (match) => match[1] ?? match[2],
      );
      const allowed =
        file === 'kvclient.ts'
          ? /^(node:|split2$|commander$|\.\/)/
          : /^(node:|split2$|\.\/|\.\.\/[\w-]+\.js$)/;
      expect(imported.filter((name) => name === undefined || !allowed.test(name))).to.deep.equal([]);
    });
  }

  describeLanguage(PYTHON, () => {
    it('imports only the standard library and sibling modules', () => {
      for (const module of ['paxosd_client', 'kvapp', 'kvclient', 'printapp', 'driver']) {
        const program = `import sys; sys.path.insert(0, 'clients/python'); import ${module}`;
        execFileSync('python3', ['-I', '-S', '-B', '-c', program], { cwd: PROJECT });
      }
    });

    it('has type stubs for all its exports', () => {
      const stubs = readFileSync(`${PROJECT}clients/python/paxosd_client-stubs/__init__.pyi`, 'utf8');
      const typed = [...stubs.matchAll(/^ {4}(\w+) as \1,$/gm)].map(([, name]) => name);
      const program = 'import json, paxosd_client; print(json.dumps(sorted(paxosd_client.__all__)))';
      const env = { ...process.env, PYTHONPATH: `${PROJECT}clients/python` };
      const exported = execFileSync('python3', ['-B', '-c', program], { encoding: 'utf8', env });
      expect(typed.sort()).to.deep.equal(JSON.parse(exported));
    });

    it('names the missing directory if only paxosd_client.py was copied', () => {
      const directory = mkdtempSync(join(tmpdir(), 'paxosd-alone-'));
      try {
        copyFileSync(`${PROJECT}clients/python/paxosd_client.py`, join(directory, 'paxosd_client.py'));
        const { stderr } = spawnSync('python3', ['-B', '-c', 'import paxosd_client'], {
          cwd: directory,
          encoding: 'utf8',
          env: { ...process.env, PYTHONPATH: '' },
        });
        expect(stderr).to.match(
          /ImportError: .*paxosd_client\.py needs the directory _paxosd next to it; copy both/,
        );
      } finally {
        rmSync(directory, { recursive: true });
      }
    });

    it('exposes all public names as one module, even when loaded by path', () => {
      const program = `
import importlib.util, json, pickle, sys
spec = importlib.util.spec_from_file_location('paxosd_client', sys.argv[1])
client = sys.modules['paxosd_client'] = importlib.util.module_from_spec(spec)
spec.loader.exec_module(client)
answer = pickle.loads(pickle.dumps(client.Answer('a', 1, 2, 3)))
missing = [name for name in sys.argv[2:] if not hasattr(client, name)]
print(json.dumps([missing, client.run_app.__module__, type(answer).__module__, answer]))`;
      const file = `${PROJECT}clients/python/paxosd_client.py`;
      const output = execFileSync('python3', ['-I', '-S', '-B', '-c', program, file, ...PYTHON_NAMES], {
        encoding: 'utf8',
      });
      expect(JSON.parse(output)).to.eql([[], 'paxosd_client', 'paxosd_client', ['a', 1, 2, 3]]);
    });
  });
});
