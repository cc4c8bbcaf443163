/**
 * Loads a node's optional cluster key, and derives the authentication of peers (`trust`) and of clients
 * (`guard`) from it. Without a key, both are undefined.
 *
 * The key file and a custom certificate are read again periodically, so a rotation or a revocation needs no
 * restart.
 *
 * Invariants:
 *
 * - A data directory is marked before its node first uses a key, and a marked one does not start without a
 *   key. A forgotten flag thus cannot disable authentication.
 * - A node without a key listens only on loopback, unless it has `insecure`.
 * - If a reloaded file is invalid, the previous keys or the previous certificate stay in use.
 */
import { statSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { sameAddress, type Address } from '../../core/types/address.js';
import { agentOfId, idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import type { AgentState } from '../../core/state/state.js';
import { everyTenSeconds } from '../../keys/file-watch.js';
import {
  watchCertificate,
  type CertificateFiles,
  type CertificateWatch,
} from '../../keys/custom-certificate.js';
import type { Keyring } from '../../keys/keyring.js';
import { readKeyring } from '../../keys/key-file.js';
import { watchKeyring, type KeyringWatch } from '../../keys/keyring-watch.js';
import { disk } from '../../journal/storage.js';
import { PeerAuth } from '../../net/agents/peer-auth.js';
import { ANY_USER, userNumber } from '../../process/owner.js';
import type { Route } from '../../net/agents/peer-table.js';
import type { AuthConfig } from '../../net/common/auth-config.js';
import { isWildcard, type LocalEndpoint } from '../../net/common/hosts.js';
import type { Log } from '../../common/logging.js';
import { OptionError, type AgentOptions } from '../../options/options.js';
import { refuseUnsafe, whyExposed } from '../../options/unsafe-settings.js';

/**
 * Marks a data directory that has been used with a key, so that omitting `--key` cannot silently disable
 * authentication.
 */
export const KEY_MARKER = 'needs-key';

/** Whether the data directory has been used with a key. Throws if the marker cannot be checked. */
export function needsKey(directory: string): boolean {
  return statSync(join(directory, KEY_MARKER), { throwIfNoEntry: false }) !== undefined;
}

/** Makes the data directory require a key from now on. */
export async function writeKeyMarker(directory: string): Promise<void> {
  await disk.replace(join(directory, KEY_MARKER), 'This node is started with --key.\n');
  await disk.syncDirectory(directory);
}

/** Watchers of the key file and the custom certificate. */
interface Watches {
  readonly keys?: KeyringWatch;
  readonly given?: CertificateWatch | undefined;
}

export interface SecurityDeps {
  readonly state: AgentState;
  /** The resolved listen address (`here`) and the advertised address (`place`). */
  readonly here: Address;
  readonly place: Address;
  readonly now_ms: () => number;
  readonly log: Log;
}

export class Security {
  readonly trust: PeerAuth | undefined;
  /** Authentication settings for clients and agents; undefined without a key. */
  readonly guard: AuthConfig | undefined;
  /** This node's address, with the functions that locate peers and authenticate to them. */
  readonly here: LocalEndpoint;
  readonly #watches: readonly { readonly end: () => void }[];
  #routes: () => readonly Route[] = () => [];
  #onKeys: () => void = () => undefined;

  private constructor(
    options: AgentOptions,
    { state, here, place }: SecurityDeps,
    trust?: PeerAuth,
    { keys, given }: Watches = {},
  ) {
    this.trust = trust;
    this.guard = trust && guardOf(trust, options, state.config.self, [place.address, here.address], given);
    this.#watches = [keys, given].filter((watch) => watch !== undefined);
    const { address, port } = here;
    const prove = trust && ((socket: Socket, peer: Address) => this.#prove(trust, state, socket, peer));
    const find = (agent: AgentIndex): Address | undefined => this.#find(agent);
    this.here = { address, port, prove, find };
  }

  /** Reads the key file. Throws an OptionError if the node needs a key and none is given. */
  static async open(options: AgentOptions, deps: SecurityDeps): Promise<Security> {
    const { key, data_dir, plain = 'local', app_user, tls_cert, tls_key } = options;
    const { state, here, now_ms, log } = deps;
    const files =
      tls_cert === undefined || tls_key === undefined ? undefined : { cert: tls_cert, key: tls_key };
    if (app_user !== undefined && app_user !== ANY_USER && (await userNumber(app_user)) === undefined) {
      throw new OptionError(`--app-user: user "${app_user}" does not exist on this machine`);
    }
    if (key === undefined) {
      if (needsKey(data_dir)) {
        throw new OptionError(
          `--key: ${data_dir} was used with a key, and starting without one would disable authentication. ` +
            `Pass the key file again, or remove ${join(data_dir, KEY_MARKER)} to run without a key`,
        );
      }
      // The options may lack the listen address, which is stored in the data directory.
      refuseUnsafe(whyExposed(options, here));
      return new Security(options, deps);
    }
    let security: Security | undefined = undefined;
    await readKeyring(key);
    await writeKeyMarker(data_dir);
    const given = files && (await watchCustomCertificate(files, log));
    const watch = await watchKeyring(key, {
      every: everyTenSeconds,
      onTaken: (keyring) => {
        security?.take(keyring);
        const names = keyring.keys.map(({ name }) => name).join(' and ');
        log('info', 'key-file', `key file reloaded; now using key ${names}`);
      },
      onRefused: ({ message }) => log('error', 'key-file', message),
    }).catch((error: unknown) => {
      given?.end();
      throw error;
    });
    const { self } = state.config;
    const trust = new PeerAuth({ self, here, keyring: watch.keyring, plain: plain === 'all', now_ms, log });
    security = new Security(options, deps, trust, { keys: watch, given });
    return security;
  }

  /** Switches to a reloaded key file. */
  take(keyring: Keyring): void {
    this.trust?.take(keyring);
    this.#onKeys();
  }

  /** Sets the source of resolved peer addresses, and the callback for key changes. */
  attach(routes: () => readonly Route[], onKeys: () => void): void {
    this.#routes = routes;
    this.#onKeys = onKeys;
    this.trust?.attach((agent) => this.#find(agent));
  }

  #find(agent: AgentIndex): Address | undefined {
    return this.#routes().find(({ index }) => index === agent)?.address;
  }

  #prove(trust: PeerAuth, { learner }: AgentState, socket: Socket, peer: Address): Socket {
    const member = learner.membership.members.findLast(({ address }) => sameAddress(address, peer));
    const index = this.#routes().findLast(({ address }) => sameAddress(address, peer))?.index;
    const agent = index ?? (member && agentOfId(member.id));
    if (agent !== undefined) return trust.prove(socket, agent);
    return socket.destroy(new Error('no member has this address'));
  }

  stop(): void {
    for (const watch of this.#watches) watch.end();
    this.trust?.stop();
  }
}

function watchCustomCertificate(files: CertificateFiles, log: Log): Promise<CertificateWatch> {
  return watchCertificate(files, {
    every: everyTenSeconds,
    now_ms: Date.now,
    onTaken: () => log('info', 'certificate', `loaded the new certificate from ${files.cert}`),
    onEnding: (text) => log('warn', 'certificate', text),
    onRefused: ({ message }) =>
      log('error', 'certificate', `${message}; the previous certificate remains in use`),
  });
}

function guardOf(
  trust: PeerAuth,
  { plain = 'local', anonymous, tls_names = [], members_write = false }: AgentOptions,
  self: AgentIndex,
  places: readonly string[],
  given: CertificateWatch | undefined,
): AuthConfig {
  const own = String(idOfAgent(self));
  return {
    get keyring() {
      return trust.keyring;
    },
    // Any node with the key counts as a peer, even if its membership has not reached this node's log yet.
    isPeer: (name) => name !== own && /^[1-9]\d{0,8}$/.test(name),
    isSelf: (name) => name === own,
    onSeal: (proven) => trust.accept(proven),
    names: [...places.filter((name) => !isWildcard({ address: name, port: '' })), ...tls_names],
    get given() {
      return given?.certificate;
    },
    plain,
    anonymous,
    members_write,
  };
}
