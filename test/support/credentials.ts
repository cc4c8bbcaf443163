import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { nodeCertificate } from '../../src/keys/certificate.js';
import { credentialsFile } from '../../src/keys/credentials-file.js';
import { newKeyLine } from '../../src/keys/cluster-key.js';
import { parseKeyring, type Keyring } from '../../src/keys/keyring.js';
import type { Role } from '../../src/keys/roles.js';

/** The key of a cluster that tests play, and the files of its clients. */
export class TestCredentials {
  readonly keyring: Keyring = parseKeyring(newKeyLine(), 'a key file');
  readonly #directory = mkdtempSync(join(tmpdir(), 'paxosd-lock-'));
  readonly #texts = new Map<string, string>();

  /** The path of a client file. */
  file(role: Role, name: string = role): string {
    const path = join(this.#directory, `${name}.client`);
    const text = this.#texts.get(path) ?? credentialsFile(this.keyring, { name, role, ends_s: 0 });
    this.#texts.set(path, text);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  /** The token in that file. */
  token(name: string): string {
    return /^token (.*)/.exec(this.#texts.get(join(this.#directory, `${name}.client`)) ?? '')![1]!;
  }

  /** A place beside these files. */
  path(name: string): string {
    return join(this.#directory, name);
  }

  /** A file there. */
  write(name: string, text: string | Buffer, mode = 0o600): string {
    const path = this.path(name);
    writeFileSync(path, text, { mode });
    return path;
  }

  /** One client's file in the place of another's, at once. */
  copy(name: string, over: string): void {
    const copy = this.write('copy', this.#texts.get(this.path(`${name}.client`))!);
    renameSync(copy, this.path(`${over}.client`));
  }

  /** Speaks TLS as a node of this cluster does; it need not listen itself. */
  server(onConnection: (socket: TLSSocket) => void): Server {
    const { cert, key } = nodeCertificate(this.keyring.keys[0], [], Date.now());
    const server = createServer({ cert, key, minVersion: 'TLSv1.3' }, (socket) => {
      // No record is as long as it may be, nor as long as what clients read at once.
      socket.setMaxSendFragment(9000);
      onConnection(socket);
    });
    // Whoever finds that this is another cluster leaves in the middle of the handshake.
    return server.on('tlsClientError', () => undefined);
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true });
  }
}
