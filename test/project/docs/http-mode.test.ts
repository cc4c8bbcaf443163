import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { PROJECT } from '../../support/project.js';
import { markdownFiles, readText } from './markdown.js';

describe('the examples of HTTP mode', () => {
  it('all set front-retry to reads', () => {
    const templates = readdirSync(`${PROJECT}docs/deploy`).map((name) => `docs/deploy/${name}`);
    const blocks = markdownFiles().flatMap((page) => readText(page).match(/^ *```\w[^]*?```/gm) ?? []);
    const examples = [...templates.map((path) => readText(path)), ...blocks].filter((text) =>
      /front.mode.*\bhttp\b/i.test(text),
    );
    expect(examples).to.have.length.above(5);
    // `paxosd setup` adds the setting itself.
    expect(examples.filter((text) => !/front.retry:? reads|paxosd setup /i.test(text))).to.eql([]);
  });
});
