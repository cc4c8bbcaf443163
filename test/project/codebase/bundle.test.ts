import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { namesOf } from '../../../tools/mutants/switches.js';
import { PROJECT } from '../../support/project.js';
import { filesBelow, read } from './source-files.js';
import { TABLE } from '../../../tools/mutants/table.js';

describe('the bundle', () => {
  it('is ASCII, so that V8 stores its source with one byte per character', async () => {
    const source = await readFile(`${PROJECT}dist/main.js`, 'utf8');
    expect(source.match(/[\u0080-\uffff].{0,40}/g)).to.equal(null);
  });

  it('does not load the WebSocket client of node:http', () => {
    const script = `await import('${PROJECT}dist/main.js'); console.log(process.moduleLoadList.join('\\n'))`;
    const modules = execFileSync(process.execPath, ['--input-type=module', '-e', script], {
      encoding: 'utf8',
    });
    expect(modules).to.include('NativeModule http\n').and.not.include('undici');
  });

  it('contains no mutant switch, and neither does src', () => {
    const pattern = new RegExp(`\\b(${['mutants', ...namesOf(TABLE)].join('|')})\\b`);
    const files = ['dist/main.js', 'dist/replica.js', ...filesBelow('src', '.ts')];
    expect(files.filter((file) => pattern.test(read(file)))).to.deep.equal([]);
    expect(read('dist/instrumented/src/core/types/quorum.js')).to.match(pattern);
  });
});
