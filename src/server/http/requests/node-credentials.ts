import { join } from 'node:path';
import { pathExists, readWholeText } from '../../../common/file-io.js';
import { replaceFile } from '../../../journal/storage.js';
import { credentialsFile } from '../../../keys/credentials-file.js';
import type { Keyring } from '../../../keys/keyring.js';
import type { Role } from '../../../keys/roles.js';

/** The node forwards a request with no more rights than its client has. */
export type Right = 'read' | 'write';

/**
 * The credentials file with which a node forwards requests to its cluster. It is derived from the cluster
 * key, which the node's user can read anyway, and is rewritten after a key change or if it is missing.
 */
export class NodeCredentials {
  readonly #path: string;
  readonly #role: Role;
  readonly #name: string;
  readonly #keyring: () => Keyring;
  /** The keyring from which the file was last written. */
  #written_by: Keyring | undefined;
  #writing: Promise<void> | undefined;

  constructor(directory: string, member: number, role: Role, keyring: () => Keyring) {
    this.#path = join(directory, `http-${role}.client`);
    this.#role = role;
    this.#name = `http-${member}`;
    this.#keyring = keyring;
  }

  /**
   * Revoking `http-ID` disables HTTP forwarding. Replication, which has the role `operate`, must continue, so
   * it takes the next name that is not revoked. This grants nothing new, because the node has the key.
   */
  #nameIn({ revoked }: Keyring): string {
    let name = this.#name;
    for (let n = 1; this.#role === 'operate' && revoked.has(name); n++) name = `${this.#name}-run-${n}`;
    return name;
  }

  /** Returns the path of an up-to-date file. Rejects if the key file revokes the name from `#nameIn`. */
  async path(): Promise<string> {
    while (this.#writing !== undefined) await this.#writing;
    const keyring = this.#keyring();
    if (this.#written_by === keyring && pathExists(this.#path)) return this.#path;
    const text = credentialsFile(keyring, { name: this.#nameIn(keyring), role: this.#role, ends_s: 0 });
    // A file that is already right is left alone, so that a restart works on a full disk.
    const write = async (): Promise<void> => {
      if ((await readWholeText(this.#path).catch(() => undefined)) !== text) {
        await replaceFile(this.#path, text, 0o600);
      }
    };
    this.#writing = write().finally(() => (this.#writing = undefined));
    await this.#writing;
    this.#written_by = keyring;
    return this.#path;
  }
}
