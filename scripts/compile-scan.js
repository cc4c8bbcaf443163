/** A step of a build: compiles the loop over long strings, `src/wire/bytes/scan.wat`, into `dist/scan.cjs`. */
import { readFileSync, writeFileSync } from 'node:fs';
import newWabt from 'wabt';

const FILE = 'src/wire/bytes/scan.wat';
const { parseWat } = await newWabt();
const program = Buffer.from(parseWat(FILE, readFileSync(FILE, 'utf8'), { simd: true }).toBinary({}).buffer);
writeFileSync('dist/scan.cjs', `module.exports = Buffer.from('${program.toString('base64')}', 'base64');\n`);
