import { readFileSync, writeFileSync } from 'node:fs';
import type { Field, Fields } from '../../../src/core/types/field.js';
import { MESSAGE_NAMES, MESSAGES } from '../../../src/core/types/message.js';
import { schemaFileOf } from './files.js';
import { urlOf } from '../../support/project.js';

const ROOT = urlOf('');

interface Schema {
  properties: Record<string, object>;
  $defs?: Record<string, Schema>;
}

const SPEC = readFileSync(new URL('spec.md', ROOT), 'utf8');

/** Returns a field's description from the tables in spec.md: from the section of `message`, or else from any table. */
export function sentenceOf(field: string, message?: string): string | undefined {
  const section = message && new RegExp(`^### \\d+ ${message}\\n.*?(?=^##)`, 'ms').exec(SPEC)?.[0];
  const row = new RegExp(`^\\|[^|]*\`(?:\\w+\\.)?${field}(?:\\.\\w+)?\`[^|]*\\|[^|]*\\|([^|]*)\\|`, 'm');
  const description = row.exec(section ?? SPEC)?.[1]?.trim();
  return description && `${description.charAt(0).toUpperCase()}${description.slice(1)}.`;
}

/** Adds the fields that the schemas in `schema/` lack. */
export function addMissingFields(): void {
  for (const name of MESSAGE_NAMES) {
    const fields: Fields = MESSAGES[name];
    addTo(schemaFileOf(name), (schema) => schema, fields, name);
    for (const [object, inner] of objectsWithin(fields)) {
      addTo('envelope.json', ({ $defs }) => $defs?.[object], inner);
    }
  }
}

/** Returns the name and the fields of each nested object, at any depth. */
export function objectsWithin(fields: Fields): [name: string, fields: Fields][] {
  return Object.entries(fields).flatMap(([name, field]): [string, Fields][] =>
    field.kind === 'object' ? [[name, field.fields], ...objectsWithin(field.fields)] : [],
  );
}

function addTo(
  file: string,
  find: (schema: Schema) => Schema | undefined,
  fields: Fields,
  message?: string,
): void {
  const url = new URL(`schema/${file}`, ROOT);
  const schema = JSON.parse(readFileSync(url, 'utf8')) as Schema;
  const properties = find(schema)?.properties ?? {};
  const missing = Object.entries(fields).filter(([field]) => !(field in properties));
  if (missing.length === 0) return;
  const envelope = message === undefined ? '' : 'envelope.json';
  for (const [field, described] of missing) {
    properties[field] = { description: sentenceOf(field, message), ...schemaOf(field, described, envelope) };
  }
  // Keeps short lists on one line, as in the existing files.
  const text = JSON.stringify(schema, null, 2).replace(/\[\s+([^[\]{}]*?)\s+\]/g, (_, items: string) => {
    return `[${items.replace(/\n\s+/g, ' ')}]`;
  });
  writeFileSync(url, `${text}\n`);
}

function schemaOf(name: string, field: Field, envelope: string): object {
  const defined = (definition: string): object => ({ $ref: `${envelope}#/$defs/${definition}` });
  switch (field.kind) {
    case 'number':
      if (field.least !== 0) return { type: 'integer', minimum: field.least, maximum: field.most };
      return defined(field.most === Number.MAX_SAFE_INTEGER ? 'counter' : 'round');
    case 'flag':
      return { type: 'boolean' };
    case 'text':
    case 'value':
      return { type: 'string' };
    case 'address':
    case 'host':
    case 'port':
      return defined(`optional${field.kind}`);
    case 'list': {
      const fields = Object.entries(field.fields).map(([inner, described]) => [
        inner,
        { description: sentenceOf(`${name}.${inner}`), ...schemaOf(inner, described, envelope) },
      ]);
      return { type: 'array', items: { type: 'object', properties: Object.fromEntries(fields) as object } };
    }
    case 'request':
    case 'object':
      return defined(name);
  }
}
