import { execFileSync } from 'node:child_process';
import { fstatSync } from 'node:fs';
import { expect } from 'chai';
import { isJournald, journaldLine } from '../../src/common/journald.js';

describe('logging to journald', () => {
  it('is detected only if the descriptor is the stream that systemd names', () => {
    const { dev, ino } = fstatSync(2, { bigint: true });
    expect(isJournald(2, { JOURNAL_STREAM: `${dev}:${ino}` })).to.equal(true);
    expect(isJournald(2, { JOURNAL_STREAM: `${dev}:${ino + 1n}` })).to.equal(false);
    expect(isJournald(2, {})).to.equal(false);
  });

  it('uses JSON unless text is requested', () => {
    const script = `
      import { fstatSync } from 'node:fs';
      import { createLogger } from '${new URL('../../src/common/log.js', import.meta.url).href}';
      const { dev, ino } = fstatSync(2, { bigint: true });
      process.env.JOURNAL_STREAM = dev + ':' + ino;
      createLogger('info').info({ code: 'a' }, 'default');
      createLogger('info', true).info({ code: 'b' }, 'text');`;
    const node = [process.execPath, '--input-type=module', '--eval', script];
    const output = execFileSync('sh', ['-c', '"$@" 2>&1', 'sh', ...node], { encoding: 'utf8' });
    expect(output).to.match(/^\{.*"msg":"default"\}\n<6>text \[b\]\n$/);
  });

  it('writes one line with the priority, the message, the code and the details', () => {
    const line = { level: 40, time: 1, code: 'keep-ended', pid: 7, msg: 'two\nlines' };
    expect(journaldLine(JSON.stringify(line))).to.equal('<4>two\\u{a}lines [keep-ended pid=7]\n');
  });
});
