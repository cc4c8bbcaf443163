import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { namesOf } from '../../../tools/mutants/switches.js';
import { PROJECT } from '../../support/project.js';
import { filesBelow, read } from './source-files.js';
import { TABLE } from '../../../tools/mutants/table.js';

const ENTRY_POINTS = ['dist/main.js', 'dist/main-start.js', 'dist/main-cluster.js', 'dist/main-status.js'];

describe('the bundle', () => {
  it('is ASCII, so that V8 stores its source with one byte per character', () => {
    for (const file of ENTRY_POINTS) expect(read(file).match(/[\u0080-\uffff].{0,40}/g), file).to.equal(null);
  });

  it('does not load the WebSocket client of node:http', () => {
    const script = `await import('${PROJECT}dist/main.js'); console.log(process.moduleLoadList.join('\\n'))`;
    const modules = execFileSync(process.execPath, ['--input-type=module', '-e', script], {
      encoding: 'utf8',
    });
    expect(modules).to.include('NativeModule http\n').and.not.include('undici');
  });

  it('of paxosd cluster or status omits the node, and that of paxosd start the other commands', () => {
    // The bundler wraps long lines, also within strings.
    const sources = ENTRY_POINTS.map((file) => read(file).replaceAll('\\\n', ''));
    const has = (text: string): boolean[] => sources.map((source) => source.includes(text));
    expect(has('an agent can be started only once')).to.deep.equal([true, true, false, false]);
    expect(has('generate or check a configuration file')).to.deep.equal([true, false, false, false]);
  });

  it('contains no mutant switch, and neither does src', () => {
    const pattern = new RegExp(`\\b(${['mutants', ...namesOf(TABLE)].join('|')})\\b`);
    const files = [...ENTRY_POINTS, 'dist/replica.js', ...filesBelow('src', '.ts')];
    expect(files.filter((file) => pattern.test(read(file)))).to.deep.equal([]);
    expect(read('dist/instrumented/src/core/types/quorum.js')).to.match(pattern);
  });
});
