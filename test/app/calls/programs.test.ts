import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { CallTarget } from '../../../src/app/calls/target.js';
import { OptionError } from '../../../src/options/options.js';
import { callPrograms } from '../../../src/app/calls/programs.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('parsing of --call', () => {
  const directory = useTempDirectory('suite');

  const read = async (...calls: string[]): Promise<CallTarget[]> => [
    ...(await callPrograms({ calls }, () => undefined)).values(),
  ];

  it('logs a warning at startup for a --headers file without headers', async () => {
    const headers = join(directory(), 'empty.headers');
    await writeFile(headers, '');
    const lines: string[] = [];
    const calls = [`pay=https://pay.example/ --headers ${headers}`];
    await callPrograms({ calls }, (level, _code, text) => void lines.push(`${level}: ${text}`));
    expect(lines).to.have.length(1);
    expect(lines[0]).to.include(`warn: --call pay: --headers: ${headers} contains no headers`);
  });

  it('accepts a command, which is split as in a shell, or a URL with options', async () => {
    const headers = join(directory(), 'pay.headers');
    await writeFile(headers, 'Authorization: Bearer secret\n');
    const [mail, pay] = await read(
      `mail=/bin/echo -t 'a b'`,
      `pay=https://pay.example/charges?a=1&b=2 --headers ${headers} --inside`,
    );
    expect(mail).to.deep.include({ name: 'mail', file: '/bin/echo', args: ['-t', 'a b'] });
    const url = new URL('https://pay.example/charges?a=1&b=2');
    expect(pay).to.eql({ name: 'pay', is_once: false, service: { url, headers, inside: true } });
  });

  it('rejects an invalid definition with the cause and the remedy', async () => {
    const refusals: Readonly<Record<string, string>> = {
      'https://ann:SECRET@pay.example/': `--call: a target has no name; expected NAME=COMMAND, such as --call pay=https://`,
      '=/bin/true': '--call: the text before "=" is not a valid name; use up to 64 letters',
      'https://ann:SECRET@pay.example/?a=b': '--call: the text before "=" is not a valid name',
      'pay=': '--call pay: the command is empty; give a program, such as --call pay="python3',
      'pay=no-such-program': '--call pay: no such program "no-such-program" on PATH',
      'pay=echo a > b': `in place of … and use: --call pay="sh -c 'echo …'"`,
      "pay=echo 'a": '--call pay: unterminated quote or escape',
      'pay=ftp://ann:SECRET@pay.example/':
        '--call pay: the target is not an HTTP or HTTPS URL, such as https://',
      'pay=https://pay.example/ --header x': `--call pay: Unknown option '--header'`,
      'pay=https://pay.example/ SECRET': '--call pay: unexpected argument after the URL',
      [`pay=https://pay.example/ --headers ${tmpdir()}/no/such`]:
        '--call pay: --headers: cannot read the file: ENOENT',
    };
    for (const [text, expected] of Object.entries(refusals)) {
      const refusal = await read(text).then(
        () => expect.fail(text),
        (error: unknown) => error,
      );
      expect(refusal, text).to.be.instanceOf(OptionError);
      expect(String(refusal)).to.include(expected).and.not.include('SECRET');
    }
    expect(await read('a=/bin/true', 'a=/bin/false').catch(String)).to.include('--call: a is defined twice');
  });
});
