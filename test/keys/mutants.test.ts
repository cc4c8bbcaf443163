import { expect } from 'chai';
import { authorityCertificate } from '../../src/keys/certificate.js';
import { expectInTable, type SourcePatch } from '../support/build-mutant.js';
import { keysWith, type Keys } from './altered.js';
import * as guards from './guards.js';
import { usePipes } from './support.js';

interface Mutant {
  readonly guard: (keys: Keys, pipe: guards.Pipe) => void | Promise<void>;
  readonly changes: readonly SourcePatch[];
  /** Changes that disable a redundant check, so that the mutated one is tested alone. */
  readonly alone?: readonly SourcePatch[];
}

const SERVER = '...OPTIONS,\n      handshakeTimeout: timeout_ms,';

/** Each mutant removes one check of `src/keys`. tools/mutants/README.md lists them. */
const MUTANTS: Readonly<Record<string, Mutant>> = {
  one_tls_server: {
    guard: guards.wrongKeyWithOtherSuite,
    changes: [
      ["import type { Socket } from 'node:net';", "import { nodeCertificate } from './certificate.js';"],
      [SERVER, "minVersion: 'TLSv1.3', ...nodeCertificate(keys[0], [], Date.now()),"],
    ],
  },
  any_certificate: {
    guard: guards.certificateForKey,
    alone: [['ca: [],', `ca: ${JSON.stringify(authorityCertificate(guards.TRUSTED))},`]],
    changes: [["new Error('the server presented a certificate, so it is not an agent')", 'undefined']],
  },
  environment_believed: {
    guard: guards.certificateForEnvironment,
    changes: [['rejectUnauthorized: true,', '']],
  },
  tickets: {
    guard: guards.ticketForKey,
    changes: [
      ['secureOptions: constants.SSL_OP_NO_TICKET', 'ticketKeys: Buffer.alloc(48)'],
      [
        "if (known === undefined) return refuse(new Error('no pre-shared key presented'));",
        'known ??= { key: keys[0] };',
      ],
    ],
  },
  to_unchecked: { guard: guards.callForAnother, changes: [[' || !isSelf(to)', '']] },
  tag_unchecked: { guard: guards.anyByteChanged, changes: [['decipher.final();', '']] },
  plain_taken: {
    guard: guards.plainDatagram,
    changes: [["if (name === undefined) return 'unsealed';", 'if (name === undefined) return datagram;']],
  },
  window_off: {
    guard: guards.repeatedDatagram,
    changes: [["if (!this.#received.isNew(counter)) return 'repeated';", '']],
  },
  keys_kept: {
    guard: guards.replayAfterRestart,
    changes: [['new Seal(material, ', 'new Seal(Buffer.alloc(SEAL_MATERIAL_BYTES, key.name), ']],
  },
  counter_reset: {
    guard: guards.everyCounterOnce,
    changes: [['this.#counter++', 'this.#counter++ % 4_096']],
  },
  mac_cut_short: {
    guard: guards.anyCharacterChanged,
    changes: [
      [
        'presented.length === right.length && timingSafeEqual(Buffer.from(presented), Buffer.from(right))',
        'presented.slice(0, 8) === right.slice(0, 8)',
      ],
    ],
  },
  never_renewed: { guard: guards.oldCertificate, changes: [[' || now_ms >= made_ms + RENEW_MS', '']] },
};

describe('keys, mutants', () => {
  const pipe = usePipes();

  for (const [name, { guard, changes, alone = [] }] of Object.entries(MUTANTS)) {
    it(`detects ${name}`, async () => {
      await guard(await keysWith(...alone), pipe);
      const mutated = await keysWith(...alone, ...changes);
      const error: unknown = await Promise.resolve()
        .then(() => guard(mutated, pipe))
        .catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('lists its mutants in tools/mutants/README.md', () => expectInTable(Object.keys(MUTANTS)));
});
