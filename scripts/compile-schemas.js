/**
 * Compiles the JSON Schemas in `schema/` to validators in `dist/checks.cjs`, exported by schema title, so
 * that nodes and commands do not compile them at startup.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Ajv2020 } from 'ajv/dist/2020.js';
import standalone from 'ajv/dist/standalone/index.js';

/**
 * `verbose` adds the value and the schema to errors, for the message to the sender. Defaults and coercion are
 * off, because an absent `entry` must stay distinct from 0 while its two locations are compared.
 */
const ajv = new Ajv2020({ verbose: true, code: { source: true } });
const fileByTitle = {};
for (const file of readdirSync('schema').filter((name) => name.endsWith('.json'))) {
  const schema = JSON.parse(readFileSync(`schema/${file}`, 'utf8'));
  ajv.addSchema(schema, file);
  fileByTitle[schema.title] = file;
}
writeFileSync('dist/checks.cjs', standalone.default(ajv, fileByTitle));
