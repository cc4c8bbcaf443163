import { expect } from 'chai';
import { codeBlocks, readText } from '../../docs/markdown.js';

/** The first code block of the deployment guide that contains `text`. */
export function guide(text: string, language = 'sh'): string {
  const blocks = codeBlocks(readText('docs/deploy.md'), language);
  return blocks.find((block) => block.includes(text)) ?? expect.fail(`the guide has no block with "${text}"`);
}
