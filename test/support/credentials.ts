import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { nodeCertificate } from '../../src/keys/certificate.js';
import { credentialsFile } from '../../src/keys/credentials-file.js';
import { newKeyLine } from '../../src/keys/cluster-key.js';
import { parseKeyring, type Keyring } from '../../src/keys/keyring.js';
import type { Role } from '../../src/keys/roles.js';

/** A cluster key and client credential files for tests. */
export class TestCredentials {
  readonly keyring: Keyring = parseKeyring(newKeyLine(), 'a key file');
  readonly #directory = mkdtempSync(join(tmpdir(), 'paxosd-lock-'));
  readonly #texts = new Map<string, string>();

  /** Writes a client credentials file and returns its path. */
  file(role: Role, name: string = role): string {
    const path = join(this.#directory, `${name}.client`);
    const text = this.#texts.get(path) ?? credentialsFile(this.keyring, { name, role, ends_s: 0 });
    this.#texts.set(path, text);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  /** The token in the credentials file of the client `name`. */
  token(name: string): string {
    return /^token (.*)/.exec(this.#texts.get(join(this.#directory, `${name}.client`)) ?? '')![1]!;
  }

  /** A path in the directory of the credentials. */
  path(name: string): string {
    return join(this.#directory, name);
  }

  /** Writes a file to that directory. */
  write(name: string, text: string | Buffer, mode = 0o600): string {
    const path = this.path(name);
    writeFileSync(path, text, { mode });
    return path;
  }

  /** Atomically replaces the credentials file of `over` with that of `name`. */
  copy(name: string, over: string): void {
    const copy = this.write('copy', this.#texts.get(this.path(`${name}.client`))!);
    renameSync(copy, this.path(`${over}.client`));
  }

  /** Creates a TLS server with a node certificate of this cluster. It does not listen yet. */
  server(onConnection: (socket: TLSSocket) => void): Server {
    const { cert, key } = nodeCertificate(this.keyring.keys[0], [], Date.now());
    const server = createServer({ cert, key, minVersion: 'TLSv1.3' }, (socket) => {
      // Use records smaller than both the TLS maximum and the clients' read size.
      socket.setMaxSendFragment(9000);
      onConnection(socket);
    });
    // A client of another cluster aborts the handshake.
    return server.on('tlsClientError', () => undefined);
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true });
  }
}
