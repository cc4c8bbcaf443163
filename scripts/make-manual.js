/** Generates the man page `paxosd(1)` from the built commands. */
import { writeFileSync } from 'node:fs';
import { epilogueOf } from '../dist/src/cli/manual/epilogue.js';
import { outlineOf } from '../dist/src/cli/manual/outline.js';
import { manualPage } from '../dist/src/cli/manual/page.js';
import { createProgram } from '../dist/src/cli/program.js';
import { VERSION } from '../dist/src/common/version.js';

const program = createProgram();

writeFileSync(
  'dist/paxosd.1',
  manualPage(outlineOf(program), (path) => epilogueOf(program, path), VERSION),
);
