import { expect } from 'chai';
import { codeBlocks, readText } from '../../../project/docs/markdown.js';

const DEPLOYMENT_PAGES = [
  'guides/deploy',
  'reference/deployment',
  'guides/backup',
  'guides/operate',
  'reference/cluster-commands',
];

/** The first code block of the deployment pages that contains `text`. */
export function guide(text: string, language = 'sh', pages = DEPLOYMENT_PAGES): string {
  const blocks = pages.flatMap((page) => codeBlocks(readText(`docs/${page}.md`), language));
  return blocks.find((block) => block.includes(text)) ?? expect.fail(`the guide has no block with "${text}"`);
}

export function containerGuide(text: string, language = 'sh'): string {
  return guide(text, language, ['guides/containers']);
}
