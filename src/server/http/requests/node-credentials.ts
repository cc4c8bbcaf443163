import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFile } from '../../../journal/storage.js';
import { clientFile } from '../../../keys/client-file.js';
import type { Keyring } from '../../../keys/keyring.js';
import type { Role } from '../../../keys/roles.js';

/** The node asks for a client with no more rights than the client has. */
export type Right = 'read' | 'write';

/**
 * A client file of a node that asks its cluster on behalf of others. It follows from the key, which the node's user has on
 * this machine anyway, and is written anew when that was exchanged, or the file is gone.
 */
export class NodeCredentials {
  readonly #path: string;
  readonly #role: Role;
  readonly #name: string;
  readonly #keyring: () => Keyring;
  /** By which keys the file was written last. */
  #written_by: Keyring | undefined;
  #writing: Promise<void> | undefined;

  constructor(directory: string, member: number, role: Role, keyring: () => Keyring) {
    this.#path = join(directory, `http-${role}.client`);
    this.#role = role;
    this.#name = `http-${member}`;
    this.#keyring = keyring;
  }

  /** The path of the file. Rejects if the key file revokes the name under which this node asks. */
  async path(): Promise<string> {
    while (this.#writing !== undefined) await this.#writing;
    const keyring = this.#keyring();
    if (this.#written_by === keyring && existsSync(this.#path)) return this.#path;
    const text = clientFile(keyring, { name: this.#name, role: this.#role, ends_s: 0 });
    this.#writing = replaceFile(this.#path, text, 0o600).finally(() => (this.#writing = undefined));
    await this.#writing;
    this.#written_by = keyring;
    return this.#path;
  }
}
