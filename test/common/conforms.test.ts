import { expect } from 'chai';
import {
  conforms,
  count,
  listOf,
  nullable,
  object,
  optional,
  text,
  texts,
} from '../../src/common/tolerant-readers.js';

const read = object({
  name: text,
  size: nullable(count),
  label: optional(text),
  tags: texts,
  parts: listOf(object({ id: count })),
});

const VALID = { name: 'a', size: 1, tags: ['x'], parts: [{ id: 2 }] };

describe('conforms', () => {
  for (const [what, change] of Object.entries({
    'an absent optional field': {},
    'null in a nullable field': { size: null },
    'the fields of a later release': { later: 1, parts: [{ id: 2, later: 1 }] },
  })) {
    it(`accepts ${what}`, () => {
      expect(conforms({ ...VALID, ...change }, read)).to.equal(true);
    });
  }

  for (const [what, change] of Object.entries({
    'an absent field': { name: undefined },
    'an absent nullable field': { size: undefined },
    'an optional field of another type': { label: 1 },
    'a negative count': { size: -1 },
    'a fractional count': { size: 1.5 },
    'a last item of another type': { tags: ['x', 1] },
    'null in place of an object': { parts: [null] },
    'an object in place of a list': { tags: {} },
  })) {
    it(`rejects ${what}`, () => {
      expect(conforms({ ...VALID, ...change }, read)).to.equal(false);
    });
  }
});
