/**
 * The last step of a build: makes the JSON Schemas in `schema/` into functions that check messages, in `dist/checks.cjs`,
 * each under its schema's title. No node and no command compiles them when it starts.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Ajv2020 } from 'ajv/dist/2020.js';
import standalone from 'ajv/dist/standalone/index.js';

/**
 * `verbose` puts the value and the schema into an error, for the text that the sender gets. No defaults and no coercion: an
 * absent `entry` is not the same as 0 while its two places are compared.
 */
const ajv = new Ajv2020({ verbose: true, code: { source: true } });
const fileByTitle = {};
for (const file of readdirSync('schema').filter((name) => name.endsWith('.json'))) {
  const schema = JSON.parse(readFileSync(`schema/${file}`, 'utf8'));
  ajv.addSchema(schema, file);
  fileByTitle[schema.title] = file;
}
writeFileSync('dist/checks.cjs', standalone.default(ajv, fileByTitle));
