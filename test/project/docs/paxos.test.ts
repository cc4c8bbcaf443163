import { join } from 'node:path';
import { expect } from 'chai';
import { Scenario } from '../../../tools/lab/scenario.js';
import { codeBlocks, readText } from './markdown.js';

const PAGE = readText('docs/design/paxos.md');

describe('docs/design/paxos.md', () => {
  it('shows the transcript that the core produces', () => {
    const blocks = codeBlocks(PAGE, 'text').filter((block) => block.startsWith('> '));
    const shown = blocks.join('').trimEnd().split('\n');
    const scenario = new Scenario();
    const produced = shown
      .filter((line) => line.startsWith('> '))
      .flatMap((line) => [line, ...scenario.run(line.slice(2)).map((effect) => `  ${effect}`)]);
    expect(produced).to.deep.equal(shown);
  });

  it('links each function to the file that defines it', () => {
    const links = [...PAGE.matchAll(/\[`(\w+)`\]\((\S+\.ts)\)/g)];
    expect(links.length).to.be.above(0);
    for (const [, name = '', file = ''] of links) {
      expect(readText(join('docs/design', file)), file).to.include(`function ${name}(`);
    }
  });

  it('links every lesson by its number and title in the laboratory', () => {
    const lessons = [
      ...readText('tools/lab/page/lessons/index.ts').matchAll(/id: '(.+?)',\s+title: '(.+?)'/g),
    ];
    expect(lessons.length).to.be.above(0);
    for (const [i, [, id = '', title = '']] of lessons.entries()) {
      expect(PAGE).to.include(`[${i + 1}. ${title}](../../tools/lab/page/lessons/${id}.txt)`);
    }
  });
});
