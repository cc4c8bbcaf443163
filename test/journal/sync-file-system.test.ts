import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT, runToEnd } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';

/** Fails at its second call only, as `syncfs` reports a failed writeback once. */
const SYNC = `#!/bin/sh
echo >> "$2/calls"
[ "$(wc -l < "$2/calls")" -ne 2 ]
`;

/** Runs in its own process, because a failure affects all later flushes. */
const FLUSHES = `
const [, module, top] = process.argv;
const { disk } = await import(module);
process.env.PATH = top + ':' + process.env.PATH;
for (let i = 0; i < 3; i++) console.log(String(await disk.syncFileSystem(top)));`;

describe('a flush of a file system', () => {
  const top = useTempDirectory();

  it('does not succeed after an earlier one has failed', async () => {
    writeFileSync(join(top(), 'sync'), SYNC, { mode: 0o755 });
    const module = `${PROJECT}dist/src/journal/storage.js`;
    const { stdout } = await runToEnd([
      process.execPath,
      '--input-type=module',
      '-e',
      FLUSHES,
      module,
      top(),
    ]);
    expect(stdout).to.equal('true\nfalse\nfalse\n');
  });
});
