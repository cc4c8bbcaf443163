/** Compiles the string scanner, `src/wire/bytes/scan.wat`, to `dist/scan.cjs`. */
import { readFileSync, writeFileSync } from 'node:fs';
import newWabt from 'wabt';

const FILE = 'src/wire/bytes/scan.wat';
const { parseWat } = await newWabt();
const program = Buffer.from(parseWat(FILE, readFileSync(FILE, 'utf8'), { simd: true }).toBinary({}).buffer);
writeFileSync('dist/scan.cjs', `module.exports = Buffer.from('${program.toString('base64')}', 'base64');\n`);
