import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { readHeaders } from '../../../src/app/calls/headers.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { textVariants, utf16Variants } from '../../support/text-variants.js';

describe('a file of headers', () => {
  const directory = useTempDirectory();
  let file: string;

  beforeEach(() => {
    file = join(directory(), 'pay.headers');
  });

  it('has one header per line, and ignores comments and blank lines', async () => {
    await writeFile(
      file,
      '# of the shop\r\nAuthorization: Bearer a:b \r\n\r\nX-Tag: 1\nx-tag:2\n__proto__: 3\n',
    );
    const headers = await readHeaders(file);
    expect(Object.entries(headers)).to.eql([
      ['authorization', ['Bearer a:b']],
      ['x-tag', ['1', '2']],
      ['__proto__', ['3']],
    ]);
  });

  it('is rejected with the number of the invalid line, without quoting its value', async () => {
    const refusals = {
      'Bearer s3cret': 'invalid header; expected "Name: value"',
      'Auth orization: s3cret': 'invalid header',
      'Authorization: s3cret\u0007': 'invalid header',
      'Authorization: s3cret €': 'invalid header',
      'Content-Length: 3': 'Content-Length is set by paxosd; remove the line',
      'idempotency-key: s3cret': 'idempotency-key is set by paxosd',
    };
    for (const [line, expected] of Object.entries(refusals)) {
      await writeFile(file, `X-Tag: 1\n${line}\n`);
      const refusal = await readHeaders(file).then(() => expect.fail(line), String);
      expect(refusal).to.include(`--headers: ${file}, line 2: ${expected}`).and.not.include('s3cret');
    }
    expect(await readHeaders(join(directory(), 'none')).catch(String)).to.include(
      '--headers: cannot read the file: ENOENT',
    );
  });

  const TEXT = 'Authorization: Bearer s3cret\n# comment\nX-Tag: 1\n';

  it('is accepted with any line endings, trailing whitespace and a byte-order mark', async () => {
    for (const [name, variant] of Object.entries(textVariants(TEXT))) {
      await writeFile(file, variant);
      expect(await readHeaders(file), name).to.eql({ authorization: ['Bearer s3cret'], 'x-tag': ['1'] });
    }
  });

  it('is rejected in UTF-16, with the cause and the remedy', async () => {
    for (const [name, variant] of Object.entries(utf16Variants(TEXT))) {
      await writeFile(file, variant);
      const refusal = await readHeaders(file).then(() => expect.fail(name), String);
      expect(refusal, name).to.include(`--headers: ${file} is not UTF-8 text; save it as UTF-8`);
    }
  });

  it('is accepted with a warning if it contains no headers', async () => {
    const warnings: string[] = [];
    await writeFile(file, TEXT);
    await readHeaders(file, (text) => warnings.push(text));
    expect(warnings).to.eql([]);
    for (const text of ['', '\ufeff \r\n', '# none yet\n']) {
      await writeFile(file, text);
      expect(await readHeaders(file, (warning) => warnings.push(warning))).to.eql({});
    }
    expect(warnings).to.have.length(3);
    for (const warning of warnings) expect(warning).to.include(`--headers: ${file} contains no headers`);
  });
});
