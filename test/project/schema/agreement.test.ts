import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import type { Field, Fields } from '../../../src/core/types/field.js';
import { MAX_ROUND } from '../../../src/core/types/limits.js';
import { MESSAGE_NAMES, MESSAGES, MessageType, REQUEST } from '../../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';
import { loadSchema, schemaFileOf } from './files.js';
import { addMissingFields, objectsWithin, sentenceOf } from './missing-fields.js';
import { urlOf } from '../../support/project.js';

/**
 * Checks that the schemas and spec.md agree with src/core/types/message.ts. With REWRITE=1, a missing field is added to
 * its schema, with its description from spec.md.
 */

type Name = keyof typeof MessageType;

/** Returns a field's kind, in the terms that `kindOf` uses for a schema. */
function kindOfField(field: Field): string {
  if (field.kind === 'number') return field.most === MAX_ROUND - 1 ? 'round' : 'counter';
  const leader = { address: 'leader', host: 'leader', port: 'leader' };
  const texts = { text: 'string', value: 'string' };
  const others = { flag: 'boolean', request: 'object', object: 'object', list: 'array' };
  return { ...leader, ...texts, ...others }[field.kind];
}

function kindsOfFields(fields: Fields): Record<string, string> {
  return Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, kindOfField(field)]));
}

/** Returns the fields of an object that is nested in a message. */
function fieldsWithin(object: string): Fields {
  const fields = Object.values<Fields>(MESSAGES).map((message) => message[object]);
  const found = fields.find((field) => field?.kind === 'object');
  if (found === undefined) throw new Error(`no message has ${object}`);
  return found.fields;
}

interface Schema {
  readonly $id?: string;
  readonly $ref?: string;
  readonly type?: string;
  readonly title?: string;
  readonly const?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly $defs?: Readonly<Record<string, Schema>>;
}

const envelope: Schema = loadSchema('envelope.json');
const schemaNamed = (name: Name): Schema => loadSchema(schemaFileOf(name));
const keysOf = (o: object | undefined): string[] => Object.keys(o ?? {}).sort();

/** Returns the kind of a property's schema. */
function kindOf(schema: Schema): string {
  const { $ref } = schema;
  const target = $ref === undefined ? schema : (envelope.$defs?.[$ref.split('/').at(-1) ?? ''] ?? {});
  if (target.title !== undefined) return 'leader';
  if (target.type !== 'integer') return target.type ?? 'unknown';
  if (target.maximum === MAX_ROUND - 1) return 'round';
  return target.minimum === 0 && target.maximum === Number.MAX_SAFE_INTEGER ? 'counter' : 'unknown';
}

function kindsOf(schema: Schema | undefined): Record<string, string> {
  return Object.fromEntries(Object.entries(schema?.properties ?? {}).map(([name, s]) => [name, kindOf(s)]));
}

describe('schema: agreement with the types', () => {
  before(() => {
    if (process.env.REWRITE) addMissingFields();
  });

  for (const name of MESSAGE_NAMES) {
    it(`${name} has the same fields and kinds in its schema`, () => {
      const schema = schemaNamed(name);
      expect(schema.properties?.type).to.deep.equal({ const: MessageType[name] });
      const { type, ...kinds } = kindsOf(schema);
      expect(type).to.equal('unknown');
      expect(kinds).to.deep.equal(kindsOfFields(MESSAGES[name]));
      for (const [field, described] of Object.entries<Field>(MESSAGES[name])) {
        if (described.kind !== 'list') continue;
        const items = schema.properties?.[field]?.items;
        expect(items?.type, field).to.equal('object');
        expect(kindsOf(items), field).to.deep.equal(kindsOfFields(described.fields));
      }
    });

    it(`${name} requires exactly the fields that cannot be omitted as zero values`, () => {
      const type = MessageType[name];
      const required = [
        ...(type === MessageType.Empty ? [] : ['type']),
        ...(type >= 1 && type <= 5 ? ['request'] : []),
        ...('roundvalue' in MESSAGES[name] ? ['roundvalue'] : []),
      ];
      expect(schemaNamed(name).required ?? []).to.have.members(required);
      const peer = type >= MessageType.Prepare && type <= MessageType.Heartbeat;
      expect(schemaNamed(name).$ref).to.equal(peer ? 'envelope.json#/$defs/peer' : 'envelope.json');
    });
  }

  it('request has the fields of its type, plus entry', () => {
    expect(kindsOf(envelope.$defs?.request)).to.deep.equal({ ...kindsOfFields(REQUEST), entry: 'counter' });
  });

  it('only the request of a ClientRequest has a value field', () => {
    for (const name of MESSAGE_NAMES) {
      const inside = keysOf(schemaNamed(name).properties?.request?.properties);
      expect(inside, name).to.deep.equal(name === 'ClientRequest' ? ['val', 'value'] : []);
    }
  });

  it('roundvalue has the fields of its type, and the only round that may be negative', () => {
    expect(kindsOf(envelope.$defs?.roundvalue)).to.deep.equal(kindsOfFields(fieldsWithin('roundvalue')));
    expect(envelope.$defs?.roundvalue?.properties?.round).to.include({ minimum: -1 });
    expect(envelope.$defs?.round).to.include({ minimum: 0 });
  });

  // The decoder would pass on a field that the schema lacks, without validating it.
  for (const [name, fields] of objectsWithin(MESSAGES.Empty)) {
    it(`${name} has the fields of its type`, () => {
      expect(kindsOf(envelope.$defs?.[name])).to.deep.equal(kindsOfFields(fields));
    });
  }

  it('the envelope has type and sender', () => {
    expect(keysOf(envelope.properties)).to.deep.equal(['fromaddress', 'fromport', 'type']);
    expect(envelope.properties?.type).to.include({ minimum: 0, maximum: MESSAGE_NAMES.length - 1 });
    expect(envelope.$defs?.peer?.required).to.have.members(['fromaddress', 'fromport']);
  });
});

/** Returns the fenced blocks of spec.md whose info string is `json message <TypeName>`. */
function examplesInSpec(): [name: string, text: string][] {
  const spec = readFileSync(urlOf('spec.md'), 'utf8');
  const blocks = spec.matchAll(/^ {0,3}```json message (\w+)[ \t]*\n(.*?)^ {0,3}```[ \t]*$/gms);
  return [...blocks].map(([, name = '', text = '']) => [name, text]);
}

describe('schema: agreement with spec.md', () => {
  it('has a literal example of each type', () => {
    const names = new Set(examplesInSpec().map(([name]) => name));
    expect([...names]).to.have.members([...MESSAGE_NAMES]);
  });

  for (const name of MESSAGE_NAMES) {
    it(`has a description and an example for every field of ${name}`, () => {
      const texts = examplesInSpec().filter(([example]) => example === name);
      const hasExample = (field: string): boolean => texts.some(([, text]) => text.includes(`"${field}":`));
      for (const [field, described] of Object.entries<Field>(MESSAGES[name])) {
        expect(sentenceOf(field, name), field).to.be.a('string');
        expect(hasExample(field), field).to.equal(true);
        if (described.kind !== 'object' && described.kind !== 'list') continue;
        for (const inner of Object.keys(described.fields)) {
          const label = described.kind === 'list' ? `${field}.${inner}` : inner;
          expect(sentenceOf(label), label).to.be.a('string');
          expect(hasExample(inner), inner).to.equal(true);
        }
      }
    });

    it(`the examples of ${name} survive decoding and encoding unchanged`, () => {
      for (const [, text] of examplesInSpec().filter(([example]) => example === name)) {
        const result = decodeMessage(text);
        if (!result.ok) throw new Error(`${result.text}: ${text}`);
        expect(result.message.type).to.equal(MessageType[name]);
        expect(JSON.parse(encodeMessage(result.message, result.from))).to.deep.equal(JSON.parse(text));
      }
    });
  }
});
