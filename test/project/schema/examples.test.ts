import { readdirSync, readFileSync } from 'node:fs';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { expect } from 'chai';
import { MESSAGE_NAMES, type MessageType } from '../../../src/core/types/message.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';
import { validatorOf } from '../../../src/wire/codec/validators.js';
import { loadSchema, schemaFileOf } from './files.js';
import { urlOf } from '../../support/project.js';

const SCHEMA = urlOf('schema/');
const EXAMPLES = new URL('examples/', SCHEMA);

/** Returns the file names and texts of a type's valid or invalid examples. */
function examplesOf(type_dir: string, kind: 'valid' | 'invalid'): [string, string][] {
  const directory = new URL(`${type_dir}/${kind}/`, EXAMPLES);
  return readdirSync(directory).map((file) => [file, readFileSync(new URL(file, directory), 'utf8')]);
}

const directoryOf = (name: string): string => schemaFileOf(name).replace(/\.json$/, '');

describe('schema: examples', () => {
  it('has exactly one schema and one directory of examples per type', () => {
    const type_dirs = MESSAGE_NAMES.map(directoryOf).sort();
    expect(readdirSync(EXAMPLES).sort()).to.deep.equal(type_dirs);
    const files = readdirSync(SCHEMA).filter((file) => file.endsWith('.json'));
    expect(files.sort()).to.deep.equal(
      [...type_dirs.map((type_dir) => `${type_dir}.json`), 'envelope.json'].sort(),
    );
    for (const file of files) expect(loadSchema(file)).to.include({ $id: file });
  });

  it('has schemas that compile in strict mode', () => {
    const ajv = new Ajv2020({ strict: true, validateSchema: true });
    ajv.addSchema(loadSchema('envelope.json'), 'envelope.json');
    for (const name of MESSAGE_NAMES) ajv.compile(loadSchema(schemaFileOf(name)));
    expect(() => ajv.compile({ type: 'no such type' })).to.throw();
  });

  it('has compiled validators that match the current schemas', () => {
    const checks = readFileSync(urlOf('dist/checks.cjs'), 'utf8');
    for (const name of MESSAGE_NAMES) {
      const is_present = checks.includes(JSON.stringify(loadSchema(schemaFileOf(name))));
      expect(is_present, `${name}: its schema has changed since "npm run build"`).to.equal(true);
    }
  });

  MESSAGE_NAMES.forEach((name, type) => {
    const type_dir = directoryOf(name);
    const validate = validatorOf(type as MessageType);

    for (const [file, text] of examplesOf(type_dir, 'valid')) {
      it(`accepts ${type_dir}/valid/${file}`, () => {
        expect(validate(JSON.parse(text)), JSON.stringify(validate.errors)).to.equal(true);
        const result = decodeMessage(text);
        if (!result.ok) throw new Error(result.text);
        expect(result.message.type).to.equal(type);
        expect(decodeMessage(encodeMessage(result.message, result.from))).to.deep.equal(result);
      });
    }

    for (const [file, text] of examplesOf(type_dir, 'invalid')) {
      it(`rejects ${type_dir}/invalid/${file} for the field in its name`, () => {
        expect(validate(JSON.parse(text))).to.equal(false);
        const result = decodeMessage(text);
        if (result.ok) throw new Error(`taken: ${JSON.stringify(result.message)}`);
        expect(result.code).to.equal('malformed');
        const [field] = file.split('-');
        expect(result.text.split(' ')[0]).to.equal(field);
        if (file.includes('is-missing')) expect(result.text).to.include('is missing');
      });
    }

    it(`${type_dir} has several valid and several invalid examples`, () => {
      expect(examplesOf(type_dir, 'valid')).to.have.length.above(1);
      expect(examplesOf(type_dir, 'invalid')).to.have.length.above(1);
    });
  });
});
