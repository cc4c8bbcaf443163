import { expect } from 'chai';
import { readFile } from 'node:fs/promises';
import { PROJECT } from '../support/project.js';

describe('the bundle', () => {
  it('is ASCII, so that V8 stores its source with one byte per character', async () => {
    const source = await readFile(`${PROJECT}dist/main.js`, 'utf8');
    expect(source.match(/[\u0080-\uffff].{0,40}/g)).to.equal(null);
  });
});
