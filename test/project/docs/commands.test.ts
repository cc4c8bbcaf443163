import { expect } from 'chai';
import type { Command } from 'commander';
import { createProgram } from '../../../src/cli/program.js';
import { commandsVia } from '../../../src/cluster/members/commands.js';
import { filesBelow } from '../codebase/source-files.js';
import { usageErrorOf } from '../../support/command-lines.js';
import { codeBlocks, codeSpans, markdownFiles, readText, withoutCodeBlocks } from './markdown.js';

/** Sample values for template placeholders. */
const SAMPLES = ['2', '10.0.0.9:7001'];

const HISTORY = new Set(['CHANGELOG.md']);

/** The commands in a page's code blocks, without the prompt. */
function typedIn(markdown: string): string[] {
  const blocks = ['sh', 'console'].flatMap((language) => codeBlocks(markdown, language));
  return blocks
    .flatMap((block) => block.replaceAll('\\\n', ' ').split('\n'))
    .map((line) => line.replace(/^\$ /, '').replace(/^npx (?=paxosd )/, ''))
    .filter((line) => line.startsWith('paxosd '));
}

/** The examples in a command's help, without their descriptions. */
function examplesOf(command: Command): string[] {
  let help = '';
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  const lines = help
    .replaceAll(/\\\n +/g, '')
    .split('\n')
    .filter((line) => line.startsWith('  paxosd '));
  return lines.map((line) => line.trim().replace(/ {2,}.*$/, ''));
}

/** The commands in a file's messages, each with all combinations of sample values. */
function commandsInMessages(file: string): string[][] {
  const source = readText(file);
  const quoted = [...source.matchAll(/(["'])paxosd ([a-z][^"'`\n]*)\1/g)].map(
    ([, , args = '']) => `paxosd ${args}`,
  );
  const about = /^src\/(server|app|cluster)\//.test(file)
    ? [...source.matchAll(/command\(([`'])(.+?)\1\)/g)]
    : [];
  const suggested = about.map(([, , args = '']) => commandsVia('10.0.0.1:7001', true)(args));
  return [...quoted, ...suggested].map(fillings);
}

function fillings(line: string): string[] {
  if (!line.includes('${')) return [line];
  return SAMPLES.flatMap((sample) => fillings(line.replace(/\$\{[^}]*\}/, sample)));
}

async function faults(lines: readonly string[], is_complete: boolean): Promise<string[]> {
  const found = await Promise.all([...new Set(lines)].map((line) => usageErrorOf(line, is_complete)));
  return found.filter((fault) => fault !== undefined);
}

describe('documented commands', () => {
  const texts = markdownFiles().filter((file) => !HISTORY.has(file));

  it('in code blocks are valid', async () => {
    const lines = texts.flatMap((file) => typedIn(readText(file)));
    expect(lines.length).to.be.above(40);
    expect(await faults(lines, true)).to.eql([]);
  });

  it('in prose exist, with their flags', async () => {
    const spans = texts.flatMap((file) => codeSpans(withoutCodeBlocks(readText(file))));
    const lines = spans.filter((span) => /^paxosd [a-z]/.test(span));
    expect(lines.length).to.be.above(40);
    expect(await faults(lines, false)).to.eql([]);
  });

  it('in the help are valid', async () => {
    const program = createProgram();
    const lines = [program, ...program.commands].flatMap(examplesOf);
    expect(lines.length).to.be.above(40);
    expect(await faults(lines, true)).to.eql([]);
  });

  it('in messages exist', async () => {
    const files = ['src', 'tools'].flatMap((directory) => filesBelow(directory, '.ts'));
    const commands = files.flatMap(commandsInMessages);
    expect(commands.length).to.be.above(40);
    for (const lines of commands) {
      const found = await faults(lines, false);
      expect(found.length, found[0]).to.be.below(lines.length);
    }
  });
});
