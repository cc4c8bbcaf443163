import { expect } from 'chai';
import * as fc from 'fast-check';
import { MESSAGE_NAMES, type Message } from '../../src/core/types/message.js';
import { holds, roleFor, ROLES, type Role } from '../../src/keys/roles.js';
import { decodeMessage } from '../../src/wire/codec/codec.js';
import { messagesByType } from '../wire/arbitraries.js';

/** The client messages and the roles that may send each. */
const PERMISSIONS: readonly (readonly [text: string, ...roles: ('anybody' | Role)[]])[] = [
  ['{"type":0}', 'anybody', ...ROLES],
  ['{"type":7,"request":{"id":65537,"no":1,"value":"x"}}', 'write', 'operate'],
  ['{"type":7,"request":{"noset":true},"entry":3}', 'write', 'operate'],
  ['{"type":7,"request":{"noset":true},"entry":3,"read":true}', 'write', 'operate'],
  ['{"type":7,"request":{"noset":true,"entry":9007199254740991}}', 'read', 'write', 'app', 'operate'],
  ['{"type":7,"request":{"no":1,"value":"x"},"read":true}', 'read', 'write', 'app', 'operate'],
  ['{"type":7,"request":{"noset":true},"members":"list"}', ...ROLES],
  ['{"type":7,"request":{"noset":true},"members":"join 10.0.0.4:7001"}', ...ROLES],
  ['{"type":7,"request":{"noset":true},"members":"remove 2"}', 'operate'],
  ['{"type":7,"request":{"noset":true},"members":"listen"}', 'operate'],
  // This is not a query, so it would be logged regardless of `members`.
  ['{"type":7,"request":{"no":1,"value":"x"},"members":"list"}', 'write', 'operate'],
  ['{"type":11}', 'write', 'operate'],
  ['{"type":13}', 'app', 'operate'],
  ['{"type":14,"entry":3,"value":"x"}', 'app', 'operate'],
  ['{"type":15}', 'operate'],
];

/** Returns the roles that may send the message, with `anybody` if it needs no token. */
function permittedRoles(message: Message): ('anybody' | Role)[] {
  const needed = roleFor(message);
  if (needed === undefined) return ['anybody', ...ROLES];
  return ROLES.filter((role) => holds(role, needed));
}

describe('keys, roles', () => {
  it('permits each client message to exactly the specified roles', () => {
    for (const [text, ...roles] of PERMISSIONS) {
      const decoded = decodeMessage(text);
      if (!decoded.ok) expect.fail(`${text}: ${decoded.text}`);
      expect(permittedRoles(decoded.message), text).to.deep.equal(roles);
    }
  });

  it('requires the operate role for all other message types', async () => {
    const known = new Set(PERMISSIONS.map(([text]) => (JSON.parse(text) as { type: number }).type));
    const others = messagesByType.filter((_, type) => !known.has(type));
    expect(others.length + known.size).to.equal(MESSAGE_NAMES.length);
    const samples = await Promise.all(others.map((some) => fc.sample(some, { numRuns: 5 })));
    for (const message of samples.flat()) {
      expect(permittedRoles(message)).to.deep.equal(['operate']);
    }
  });

  it('grants no role without a token', () => {
    for (const role of ROLES) expect(holds(undefined, role)).to.equal(false);
  });
});
