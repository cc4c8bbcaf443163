import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Address } from '../../core/types/address.js';
import { systemLookup, type Lookup } from '../../net/agents/peer-resolver.js';
import { isLinkLocal, isLoopback, isNumeric, isWildcard } from '../../net/common/hosts.js';
import { ListenError } from '../../net/common/listen-error.js';
import { hasAddress } from '../../net/common/local-address.js';

/** Limits the DNS queries of an isolated node. */
const CHECK_MS = 3_000;

export interface AddressWatchOptions {
  /** The listen address as configured, and the IP address to which it resolved at startup. */
  readonly configured: Address;
  readonly bound: Address;
  /** Whether the node has peers, and receives from none. Otherwise its address needs no check. */
  readonly isIsolated: () => boolean;
  readonly onMoved: (error: ListenError) => void;
  readonly lookup: Lookup | undefined;
  readonly hasAddress?: typeof hasAddress;
  readonly now_ms: () => number;
  readonly log: Log;
}

/**
 * Detects that the address to which the node's sockets are bound is outdated, as after a new DHCP lease. If
 * the node's name has moved to another address of this machine, a restart repairs that, so the node exits. If
 * the address is only missing, a restart would fail, whereas the sockets work again as soon as it returns.
 */
export class AddressWatch {
  readonly #options: AddressWatchOptions;
  #due_ms = -Infinity;
  #is_missing = false;

  constructor(options: AddressWatchOptions) {
    this.#options = options;
  }

  /** Call periodically. Never rejects. */
  async poll(): Promise<void> {
    const { bound, isIsolated, now_ms, log } = this.#options;
    if (isWildcard(bound) || isLoopback(bound) || now_ms() < this.#due_ms) return;
    if (!this.#is_missing && !isIsolated()) return;
    this.#due_ms = Infinity;
    try {
      await this.#check();
    } catch (error) {
      log('debug', 'own-name', `cannot check this node's address: ${describeError(error)}`);
    }
    this.#due_ms = now_ms() + CHECK_MS;
  }

  async #check(): Promise<void> {
    const { configured, bound, lookup = systemLookup, hasAddress: isLocal = hasAddress } = this.#options;
    this.#setMissing(!(await isLocal(bound.address)));
    if (isNumeric(configured)) return;
    const hosts = await lookup(configured.address);
    if (hosts.includes(bound.address)) return;
    for (const address of hosts) {
      // Without a network, some resolvers return such addresses for the machine's own name.
      if (isLinkLocal(address) || isLoopback({ ...bound, address })) continue;
      if (!(await isLocal(address))) continue;
      const text =
        `cannot keep listening on ${bound.address}: ${configured.address} now resolves to ${address}. ` +
        `Restart the node; with --listen 0.0.0.0:${bound.port}, a new address needs no restart`;
      this.#options.onMoved(new ListenError('EADDRNOTAVAIL', text, undefined));
      return;
    }
  }

  #setMissing(is_missing: boolean): void {
    const { bound, log } = this.#options;
    const text =
      `cannot reach the other members: this machine no longer has the listen address ${bound.address}. ` +
      'Restore it, update the host name, or run "paxosd move" and restart the node with the new --listen';
    if (is_missing && !this.#is_missing) log('warn', 'own-name', text);
    this.#is_missing = is_missing;
  }
}
