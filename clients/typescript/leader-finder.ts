import type { Access } from './access.js';
import { handshake, UNREACHABLE, type HandshakeResult } from './handshake.js';
import { withHandshakeSlot } from './handshake-limiter.js';
import { formatServer, type ServerAddress } from './messages.js';
import { backoff_ms } from './pending.js';
import { Timer } from './timer.js';

/**
 * Maximum consecutive redirects. Beyond it, the nodes are assumed to redirect in a loop and the next server
 * is tried.
 */
const MAX_REDIRECTS = 8;

/** Delay before the next attempt when a redirect points to an unresponsive leader. */
const ELECTION_PAUSE_MS = 100;

/** The error code for a missing or invalid token. */
const NOT_ALLOWED = 'not-allowed';

/** Error codes that end a session. */
export const SESSION_OVER = new Set(['no-such-session', 'session-expired', 'session-taken-over']);

export interface FinderOptions {
  readonly servers: readonly ServerAddress[];
  readonly greeting_ms: number;
  readonly beside_ms: number;
  readonly access: Access;
}

/** Callbacks into the client that needs the leader. */
export interface LeaderFinderCallbacks {
  /** The session to resume, or 0 for a new one. */
  readonly session: () => number;
  /** Whether any request still needs a leader. */
  readonly isWaiting: () => boolean;
  /** A node has resumed the requested session or opened a new one. */
  readonly onFound: (found: Extract<HandshakeResult, { kind: 'connected' }>, asked: number) => void;
  /** Every known server has denied access. */
  readonly onBarred: (code: string, text: string) => void;
  /** The session cannot be resumed. */
  readonly onSessionOver: (code: string, text: string) => void;
}

/**
 * Finds the leader (clients/README.md, "Client"). It tries the servers in turn and moves on when one refuses.
 * If a server does not respond within the hedge delay, the next is tried concurrently, and the first
 * completed handshake wins.
 */
export class LeaderFinder {
  readonly #options: FinderOptions;
  readonly #callbacks: LeaderFinderCallbacks;
  /** Attempts since the last response. Determines the backoff. */
  #attempts = 0;
  #turn = 0;
  #redirects = 0;
  /** The server to try first: the target of a redirect, or the node that refused the session. */
  #next: ServerAddress | undefined;
  /** Handshakes in progress by server address, each with the session that it requested. */
  readonly #asking = new Map<string, { readonly abort: AbortController; readonly session: number }>();
  /** The last failure of each server since the last successful connection. */
  readonly #failures = new Map<string, { code: string; text: string }>();
  #running = false;
  /** The start time of this search. */
  #began_ms = 0;
  /** Waiting for the handshake limiter. */
  #isInLine = false;
  /** The connected but unresponsive node. It is not tried again, even if other nodes redirect to it. */
  #suspect: string | undefined;
  #timer: Timer | undefined;
  /** Until this time, an abandoned handshake of this client may still take over its session. */
  #rivalsUntil_ms = 0;

  constructor(options: FinderOptions, callbacks: LeaderFinderCallbacks) {
    this.#options = options;
    this.#callbacks = callbacks;
  }

  /** Starts or continues the search. `suspect` is the server of an existing connection that may be dead. */
  start(suspect?: ServerAddress): void {
    const name = suspect && formatServer(suspect);
    if (this.#running && this.#suspect === name) return;
    if (!this.#running) {
      this.#redirects = 0;
      this.#began_ms = performance.now();
    }
    this.#running = true;
    this.#suspect = name;
    this.#proceed();
  }

  /** Stops the search and aborts its handshakes. */
  stop(): void {
    this.#running = false;
    this.#timer?.stop();
    if (this.#asksForSession) this.#rivalsUntil_ms = performance.now() + this.#options.greeting_ms;
    for (const { abort } of this.#asking.values()) abort.abort();
    this.#asking.clear();
  }

  /** Resets the backoff after a successful request. */
  succeeded(): void {
    this.#attempts = 0;
  }

  /** Tries the given leader first. */
  prefer(leader: ServerAddress): void {
    this.#next = leader;
  }

  note(server: ServerAddress, code: string, text: string): void {
    this.#failures.set(formatServer(server), { code, text });
  }

  /** Whether this client may have taken over its own session by contacting one node under two addresses. */
  get hasRivals(): boolean {
    return this.#asksForSession || performance.now() < this.#rivalsUntil_ms;
  }

  get #asksForSession(): boolean {
    return [...this.#asking.values()].some(({ session }) => session > 0);
  }

  /** The reason why no leader was found. Errors from nodes come before connection failures. */
  get reason(): { code: string; text: string } | undefined {
    const failures = [...this.#failures];
    const told = failures.filter(([, { code }]) => code !== UNREACHABLE);
    const silent = failures.filter(([, { code }]) => code === UNREACHABLE);
    const [first] = [...told, ...silent];
    if (first === undefined) return undefined;
    const text = [...told, ...silent].map(([server, failure]) => `${server}: ${failure.text}`).join('; ');
    return { code: first[1].code, text };
  }

  /** Tries the next server after the backoff, but no sooner than `least_ms`. */
  #proceed(least_ms = 0): void {
    this.#timer?.stop();
    if (!this.#running) return;
    if (!this.#callbacks.isWaiting()) {
      this.#running = false;
      return;
    }
    const wait_ms = Math.max(least_ms, backoff_ms(this.#attempts - this.#candidates.length));
    if (wait_ms > 0) this.#timer = new Timer(wait_ms, () => this.#askInTurn());
    else this.#askInTurn();
  }

  /** Waits for the handshake limiter first, so that the wait does not count against the node's timeout. */
  #askInTurn(): void {
    if (this.#options.access.credentials === undefined) return this.#ask();
    if (this.#isInLine) return;
    this.#isInLine = true;
    withHandshakeSlot(() => {
      this.#isInLine = false;
      if (this.#running && this.#callbacks.isWaiting()) this.#ask();
      else this.#running = false;
    });
  }

  #ask(): void {
    const server = this.#choose();
    if (server === undefined) return; // every server has a handshake in progress
    this.#attempts++;
    const { greeting_ms, beside_ms, access } = this.#options;
    const session = this.#callbacks.session();
    const abort = new AbortController();
    this.#asking.set(formatServer(server), { abort, session });
    this.#timer = new Timer(beside_ms, () => this.#proceed());
    const onAlive = (): void => this.note(server, 'no-leader', 'the node is up but knows no leader');
    const { signal } = abort;
    void handshake(server, { session, greeting_ms, beside_ms, access, signal, onAlive }).then((result) => {
      if (!signal.aborted) this.#take(server, session, result);
      else if (result.kind === 'connected') result.connection.drop();
    });
  }

  /** The servers to try, including alternate addresses. */
  get #candidates(): readonly ServerAddress[] {
    const { access, servers } = this.#options;
    return access.clusterInfo?.withAlternates(servers) ?? servers;
  }

  /** The configured servers and the members discovered since. */
  get #servers(): readonly ServerAddress[] {
    const { access, servers } = this.#options;
    return access.clusterInfo?.withMembers(servers) ?? servers;
  }

  /** Returns the preferred server, or else the next one that has no handshake in progress. */
  #choose(): ServerAddress | undefined {
    const servers = this.#candidates;
    const named = this.#next;
    this.#next = undefined;
    if (named !== undefined && this.#isFree(named)) return named;
    const told = this.#findSharedLeader();
    if (told !== undefined) return told;
    for (let i = 0; i < servers.length; i++) {
      const server = servers[this.#turn % servers.length] as ServerAddress;
      this.#turn++;
      if (this.#isFree(server)) return server;
    }
    return undefined;
  }

  /**
   * Returns the leader that another client of this process has found during this search, which saves TLS
   * handshakes.
   */
  #findSharedLeader(): ServerAddress | undefined {
    const { server, found_ms = 0 } = this.#options.access.credentials?.leader ?? {};
    if (server === undefined || found_ms < this.#began_ms) return undefined;
    const name = formatServer(server);
    const isKnown = this.#servers.some((one) => formatServer(one) === name);
    return isKnown && !this.#failures.has(name) && this.#isFree(server) ? server : undefined;
  }

  #isFree(server: ServerAddress): boolean {
    const name = formatServer(server);
    return name !== this.#suspect && !this.#asking.has(name);
  }

  #take(server: ServerAddress, session: number, result: HandshakeResult): void {
    this.#asking.delete(formatServer(server));
    if (result.kind === 'connected') {
      this.stop();
      this.#failures.clear();
      const { credentials, clusterInfo } = this.#options.access;
      if (clusterInfo !== undefined && result.cluster !== '') clusterInfo.cluster = result.cluster;
      if (credentials !== undefined) credentials.leader = { server, found_ms: performance.now() };
      return this.#callbacks.onFound(result, session);
    }
    if (result.kind === 'redirected') return this.#redirect(server, result.leader);
    this.note(server, result.code, result.text);
    if (result.code === NOT_ALLOWED && this.#isBarred()) return this.#giveUp();
    // While the old connection may be alive, another node cannot end the session: a deposed leader may not
    // know it.
    if (session > 0 && SESSION_OVER.has(result.code) && this.#suspect === undefined) {
      this.stop();
      this.#running = true;
      this.#callbacks.onSessionOver(result.code, result.text);
      this.#next = server;
    }
    this.#proceed();
  }

  #isBarred(): boolean {
    return this.#servers.every((server) => this.#failures.get(formatServer(server))?.code === NOT_ALLOWED);
  }

  /**
   * Fails the waiting requests and forgets the cluster name. A later request may be authorized, or reach a
   * replacement cluster.
   */
  #giveUp(): void {
    const { code, text } = this.reason ?? { code: NOT_ALLOWED, text: '' };
    this.stop();
    this.#failures.clear();
    if (this.#options.access.clusterInfo !== undefined) this.#options.access.clusterInfo.cluster = undefined;
    this.#callbacks.onBarred(code, text);
  }

  #redirect(server: ServerAddress, leader: ServerAddress): void {
    this.#redirects++;
    if (this.#redirects % MAX_REDIRECTS === 0) {
      this.note(server, UNREACHABLE, `${this.#redirects} redirects in a row`);
      this.#proceed();
    } else if (this.#isFree(leader)) {
      this.#next = leader;
      this.#proceed();
    } else this.#proceed(ELECTION_PAUSE_MS); // the redirect target is unresponsive; an election may follow
  }
}
