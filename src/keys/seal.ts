import {
  createCipheriv,
  createDecipheriv,
  createSecretKey,
  type CipherGCM,
  type DecipherGCM,
  type KeyObject,
} from 'node:crypto';
import { ReplayWindow } from './replay-window.js';

/** The first byte of a sealed datagram and of a connection between agents. No JSON text starts with it. */
export const SEALED = 0x01;

/**
 * The header: `SEALED`, the 3-byte seal name and an 8-byte counter. It is the AES-GCM nonce and must never
 * repeat for a key.
 */
const HEAD_BYTES = 12;
const TAG_BYTES = 16;
const NAME_BYTES = 3;
const KEY_BYTES = 32;
/** The sender uses six of the eight counter bytes. */
const MAX_COUNTER = 2 ** 48 - 1;
const CIPHER = 'aes-256-gcm';
const OPTIONS = { authTagLength: TAG_BYTES };

/** The overhead of a sealed datagram. */
export const SEAL_BYTES = HEAD_BYTES + TAG_BYTES;

/** The keying material that two agents export for a seal. */
export const SEAL_MATERIAL_BYTES = NAME_BYTES + 2 * KEY_BYTES;

/**
 * The reason for dropping a datagram.
 * - `unsealed`: it is plaintext.
 * - `unknown-seal`: the sender or this agent has restarted, and they need a new seal.
 * - `forged`: authentication failed.
 * - `repeated`: it is a replay or is outside the replay window.
 */
export type SealRefusal = 'unsealed' | 'unknown-seal' | 'forged' | 'repeated';

/**
 * The datagram encryption state shared by two agents: one key and counter per direction. A seal is created
 * only by a handshake and never leaves the process, so no counter is reused with a key.
 *
 * Cipher setup is half of the cost, and more after an idle period. The ciphers for the next outgoing and
 * incoming datagram are therefore prepared in advance.
 */
export class Seal {
  /** The seal's identifier in datagram headers. */
  readonly name: number;
  /** The cluster key with which the peer was authenticated. */
  readonly key_name: string;
  /** Whether the peer is known to have this seal. It is not used for sending before then. */
  isShared: boolean;
  readonly #out: KeyObject;
  readonly #in: KeyObject;
  readonly #received = new ReplayWindow();
  #counter = 0;
  #next_out: { readonly head: Buffer; readonly cipher: CipherGCM } | undefined;
  #next_in: { readonly counter: number; readonly decipher: DecipherGCM } | undefined;
  #is_preparing = false;

  /** `is_initiator`: this side opened the connection of the handshake. Zeroes `material`. */
  constructor(material: Buffer, is_initiator: boolean, key_name: string) {
    const [first, second] = [NAME_BYTES, NAME_BYTES + KEY_BYTES].map((at) =>
      createSecretKey(material.subarray(at, at + KEY_BYTES)),
    ) as [KeyObject, KeyObject];
    this.name = material.readUIntBE(0, NAME_BYTES);
    this.key_name = key_name;
    this.isShared = !is_initiator;
    [this.#out, this.#in] = is_initiator ? [first, second] : [second, first];
    material.fill(0);
  }

  /** Encrypts a datagram into three buffers. Concatenating them would cost more than the encryption. */
  seal(text: Uint8Array): [head: Buffer, text: Buffer, tag: Buffer] {
    const { head, cipher } = this.#next_out ?? this.#newOut();
    this.#next_out = undefined;
    const sealed = cipher.update(text);
    cipher.final();
    this.#prepareSoon();
    return [head, sealed, cipher.getAuthTag()];
  }

  /** Decrypts a datagram that names this seal, or returns the reason to drop it. */
  open(datagram: Buffer): Buffer | SealRefusal {
    const end = datagram.length - TAG_BYTES;
    if (end < HEAD_BYTES) return 'forged';
    const counter = datagram.readUInt32BE(4) * 2 ** 32 + datagram.readUInt32BE(8);
    if (!this.#received.isNew(counter)) return 'repeated';
    const decipher = this.#takeReady(counter) ?? this.#newIn(datagram.subarray(0, HEAD_BYTES));
    decipher.setAuthTag(datagram.subarray(end));
    const text = decipher.update(datagram.subarray(HEAD_BYTES, end));
    try {
      decipher.final();
    } catch {
      return 'forged';
    }
    this.#received.mark(counter);
    this.isShared = true;
    this.#prepareSoon();
    return text;
  }

  /** Consumes a counter, because a nonce must never be reused. */
  #newOut(): { readonly head: Buffer; readonly cipher: CipherGCM } {
    const head = this.#headOf(this.#counter++);
    return { head, cipher: createCipheriv(CIPHER, this.#out, head, OPTIONS) };
  }

  #newIn(head: Buffer): DecipherGCM {
    return createDecipheriv(CIPHER, this.#in, head, OPTIONS);
  }

  #takeReady(counter: number): DecipherGCM | undefined {
    if (this.#next_in?.counter !== counter) return undefined;
    const { decipher } = this.#next_in;
    this.#next_in = undefined;
    return decipher;
  }

  #headOf(counter: number): Buffer {
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head.writeUInt32BE(((SEALED << 24) | this.name) >>> 0, 0);
    // `writeUIntBE` throws above `MAX_COUNTER`, so the counter never wraps.
    head.writeUInt16BE(0, 4);
    head.writeUIntBE(counter, 6, 6);
    return head;
  }

  #prepareSoon(): void {
    if (this.#is_preparing) return;
    this.#is_preparing = true;
    setImmediate(() => {
      this.#is_preparing = false;
      this.#next_out ??= this.#newOut();
      const counter = this.#received.highest + 1;
      if (this.#next_in?.counter !== counter && counter <= MAX_COUNTER) {
        this.#next_in = { counter, decipher: this.#newIn(this.#headOf(counter)) };
      }
    });
  }
}

/** Returns the seal name of a datagram; undefined if it is plaintext. */
export function sealNameOf(datagram: Buffer): number | undefined {
  return datagram[0] === SEALED && datagram.length >= SEAL_BYTES
    ? datagram.readUIntBE(1, NAME_BYTES)
    : undefined;
}
