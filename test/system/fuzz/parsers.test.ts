/** Mutates valid input of the parsers for settings, files and headers. The fuzzer in `fuzzer.ts` covers the protocol. */
import { expect } from 'chai';
import { InvalidArgumentError } from 'commander';
import * as fc from 'fast-check';
import { parseCalls } from '../../../src/app/calls/programs.js';
import { readFront } from '../../../src/cli/arguments/keep-flags.js';
import { parseTime } from '../../../src/cli/arguments/times.js';
import { assignmentsIn } from '../../../src/cli/derive/unit-file.js';
import { propertiesIn } from '../../../src/cli/derive/unit.js';
import { parseLogin } from '../../../src/cli/setup/remote/logins.js';
import { IgnoreRules } from '../../../src/keep/fs/ignore.js';
import { whyInvalidPatterns } from '../../../src/keep/program/paths/ignore-flag.js';
import { ResponseParser } from '../../../src/keep/proxy/http-response-parser.js';
import { parseProxyHeader } from '../../../src/keep/proxy/proxy-protocol.js';
import { parseSubnet } from '../../../src/keep/proxy/trusted-hosts.js';
import { KeyFileError, parseKeyring } from '../../../src/keys/keyring.js';
import { parseLocation } from '../../../src/object-store/location.js';
import { OptionError, parseAddress } from '../../../src/options/options.js';
import { splitCommand } from '../../../src/process/app-command.js';
import { parseEnvironmentFile } from '../../../src/process/environment-file.js';
import { EVERY } from '../../support/depth.js';

const CASES = EVERY ? 20_000 : 1_000;

/** A backtracking parser would not finish an input with this many repetitions. */
const MAX_REPETITIONS = 200;

/** Any other class, such as `TypeError`, comes from a mistake in the parser. */
const REFUSALS = [Error, OptionError, InvalidArgumentError, KeyFileError];

const TOKENS = [
  ...Array.from('\0\t\n\r !"#$%&\'()*+,-./09:;<=>?@[\\]^`a{|}~é\ufeff'),
  ...['\r\n', '**', '\\\n', '\ud83d', '__proto__', '65536', '99999999999999999999', '%zz', '::', '://'],
];

const RESPONSES = [
  'HTTP/1.1 200 OK\r\nContent-Length: 4\r\nConnection: keep-alive\r\n\r\nbody',
  'HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n4;a=b\r\nbody\r\n0\r\nA: b\r\n\r\n',
];

const PARSERS: Record<string, [parse: (text: string) => unknown, ...samples: string[]]> = {
  'an address': [(text) => parseAddress(text, '--listen'), 'db-1.example:7001', '[fe80::1%eth0]:7001'],
  'a command': [splitCommand, `python3 "my app.py" --name='a b' c\\ d`],
  'a call target': [
    (text) => parseCalls({ calls: [text] }),
    'pay=https://pay.example:8443/charges?a=1 --inside',
    "mail=./send 'a b'",
  ],
  'a proxy port': [readFront, '8090=8000', '[::1]:8090=127.0.0.1:8000'],
  'a time': [
    (text) => parseTime(text, Date.UTC(2027, 5)),
    '2027-01-12T08:30:00.5+01:00',
    'yesterday 5pm',
    '1h30m-ago',
  ],
  'a login': [parseLogin, 'admin@db-1,10.0.0.1'],
  'a backup location': [
    parseLocation,
    's3://bucket/a%20b?endpoint=http://127.0.0.1:9000&region=eu',
    '/mnt/backup',
  ],
  'a subnet': [parseSubnet, '10.0.0.0/8', 'fd00::/64'],
  'a key file': [(text) => parseKeyring(text, 'key'), '# keys\npxk1.AAAA\nrevoked intern\n'],
  'an environment file': [parseEnvironmentFile, `# a\nA=1\nB="x \\"y\\"" 'z'\nC=a\\\nb\n`],
  'a unit file': [
    (text) => assignmentsIn(text, 'a.service'),
    '[Service]\nExecStart=/bin/a %i \\\n  b\n; c\n',
  ],
  "systemd's properties": [propertiesIn, 'Id=a.service\nEnvironment=A=1 "B=2 3"\n'],
  'an ignore pattern': [
    (text) =>
      whyInvalidPatterns([text]) ?? new IgnoreRules([text]).matches('cache/a/b/photo.jpeg', () => true),
    'cache/**/*.tmp',
    '*a*.log',
  ],
  'a PROXY header': [
    (text) => parseProxyHeader(Buffer.from(text, 'latin1')),
    'PROXY TCP6 ::1 fd00::2 50000 443\r\n',
    '\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\x7f\0\0\x01\x7f\0\0\x01\x1f\x90\0\x50',
  ],
};

/** Replaces up to four pieces of a sample with tokens, each of which may be repeated. */
function mutated(samples: readonly string[]): fc.Arbitrary<string> {
  const edit = fc.record({
    at: fc.nat(),
    removed: fc.nat(4),
    tokens: fc.array(fc.constantFrom(...TOKENS), { maxLength: 2 }),
    times: fc.constantFrom(1, 1, 1, 2, MAX_REPETITIONS),
  });
  return fc.tuple(fc.constantFrom(...samples), fc.array(edit, { maxLength: 4 })).map(([sample, edits]) =>
    edits.reduce((text, { at, removed, tokens, times }) => {
      const start = at % (text.length + 1);
      return text.slice(0, start) + tokens.join('').repeat(times) + text.slice(start + removed);
    }, sample),
  );
}

/** The events of a response, without `allows_reuse`, which depends on when surplus input arrives. */
function eventsOf(parts: readonly string[]): string {
  let events = '';
  const parser = new ResponseParser('GET', {
    onInterim: ({ status }) => (events += `[${status}]`),
    onUpgrade: () => (events += '[upgrade]'),
    onHead: ({ status, fields }) => (events += `[${status} ${JSON.stringify(fields)}]`),
    onBody: (chunk) => (events += chunk.toString('latin1')),
    onComplete: (trailers) => (events += `[complete ${JSON.stringify(trailers)}]`),
  });
  try {
    for (const part of parts) parser.push(Buffer.from(part, 'latin1'));
  } catch (error) {
    expect(String(error)).to.equal('Error: invalid HTTP response');
  }
  return events;
}

describe('the parsers, with mutated input', function () {
  this.timeout(EVERY ? 600_000 : 60_000);

  for (const [name, [parse, ...samples]] of Object.entries(PARSERS)) {
    it(`accept ${name}, or refuse it with a message for the user`, () => {
      const property = fc.property(mutated(samples), (text) => {
        try {
          parse(text);
        } catch (error) {
          expect((error as Error).constructor, String(error)).to.be.oneOf(REFUSALS);
        }
      });
      return fc.assert(property, { numRuns: CASES });
    });
  }

  it('find the same HTTP response wherever its bytes are split', () => {
    const property = fc.property(mutated(RESPONSES), fc.nat(), (text, cut) => {
      const at = cut % (text.length + 1);
      expect(eventsOf([text.slice(0, at), text.slice(at)])).to.equal(eventsOf([text]));
    });
    return fc.assert(property, { numRuns: CASES });
  });
});
