/**
 * Routes the messages on a node's TCP port. `ClientListener` has already decoded and authorized them.
 *
 *     requests and sessions            the core, through `Driver`
 *     watches                          `Watches`
 *     administrative commands          `MemberRequests`
 *     queries for digests              answered here, for peers that compare their application's responses
 *     ClientApp, AppResponse           `Application`, which also serves readers of the log
 *     requests for attachments         `AttachmentServer`
 *     Done                             `Agent`
 *
 * A message that names another cluster is refused before it has any effect. Addresses are reused, for example
 * after a restore, and a client's session or a peer's log would not be valid there.
 */
import { isIP } from 'node:net';
import type { Address } from '../core/types/address.js';
import type { AgentState } from '../core/state/state.js';
import { knownLeader } from '../core/liveness/election.js';
import { ATTACHMENTS_FORMAT } from '../core/types/configuration.js';
import { NO_CLIENT } from '../core/types/ids.js';
import { newAddresses, type Membership } from '../core/types/membership.js';
import { MessageType, type ClientResponse, type Message } from '../core/types/message.js';
import type { Predecessor } from '../journal/identity.js';
import type { AgentSocket } from '../net/agents/agent-socket.js';
import type { ClientConnection, ClientMessage } from '../net/clients/client-connection.js';
import {
  newClientListener,
  type ClientListener,
  type ListenerLimits,
} from '../net/clients/client-listener.js';
import { isAttachmentRequest, type AttachmentServer } from '../net/log/attachment-server.js';
import type { Counters } from '../common/counters.js';
import type { Log } from '../common/logging.js';
import type { Application } from '../app/runtime/application.js';
import type { SentResponses } from '../app/runtime/divergence/sent-responses.js';
import { answerFor, isResponseQuery, isDigestQuery, digestsFor } from '../app/runtime/divergence/digests.js';
import type { Driver } from '../driver/driver.js';
import type { Watches } from '../driver/watches.js';
import { peerAddress } from '../cluster/endpoint/listening.js';
import { listOf } from '../cluster/members/member-lists.js';
import { acceptsDone, type AgentOptions } from '../options/options.js';
import type { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import type { Members } from '../cluster/members/members.js';
import { isMembersRequest, MemberRequests, type EntryDecisions } from '../cluster/member-requests.js';
import { whyAwaitingVoter } from '../cluster/members/second-voter.js';
import type { Peers } from '../cluster/members/peers.js';
import { joined, MessageWriter, type Encoded } from '../wire/bytes/message-writer.js';
import { asNewWrite } from '../app/time/pending-limit.js';
import type { Security } from '../cluster/endpoint/security.js';

export interface ClientPortOptions {
  readonly options: AgentOptions;
  readonly state: AgentState;
  readonly limits: ListenerLimits;
  readonly application: Application;
  readonly sent_responses: SentResponses;
  readonly driver: Driver;
  readonly watches: Watches;
  readonly attachments: AttachmentServer;
  readonly members: Members;
  readonly decisions: EntryDecisions;
  readonly peers: Peers;
  readonly replication: ReplicationPeers;
  readonly before?: readonly Predecessor[] | undefined;
  /** The volume ids with which `--auto-init` created the cluster, if this node took part. */
  readonly founders?: readonly string[] | undefined;
  readonly nonce?: string | undefined;
  readonly socket: AgentSocket;
  readonly security: Security;
  /** The sender address that the node puts in its messages. */
  readonly self: Address;
  readonly refused: Counters<string>;
  /** Why new writes are refused, if they are. */
  readonly whyFull: () => string | undefined;
  /** Returns this node's status report for other members. */
  readonly report: () => object;
  readonly onDone: (client: string) => void;
  readonly log: Log;
}

/**
 * Creates the node's TCP listener, which routes each message to its handler. The caller must call `listen`.
 */
export function newClientPort(parts: ClientPortOptions): ClientListener {
  const { state, limits, application, driver, watches, peers, socket, security, self, refused, log } = parts;
  const requests = new ClientRequests(parts);
  const isBusy = (connection: ClientConnection): boolean => {
    const known = state.clients.connections.get(connection.id);
    const is_waiting = known !== undefined && (known.outstanding > 0 || known.waiting.length > 0);
    return is_waiting || application.reads(connection);
  };
  return newClientListener({
    address: security.here,
    guard: security.guard,
    self,
    newWriter: (from) =>
      new ClientWriter(from, {
        leader: () => {
          const leader = knownLeader(state);
          return leader === undefined ? undefined : peerAddress(state, security.here, leader);
        },
        members: () => state.learner.membership,
        agents: state.config.agents,
      }),
    limits,
    onMessage: (connection, message) => requests.handle(connection, message),
    onGreeting: (connection, greeting) =>
      connection.send({ type: MessageType.Empty, greeting: peers.answerTo(greeting) }),
    onEnded: (connection) => requests.ended(connection),
    onClosed: (connection) => {
      application.closed(connection);
      parts.attachments.closed(connection);
      watches.closed(connection.id);
      driver.clientClosed(connection);
    },
    onRefused: (code, connection, why = '') => {
      refused.count(code);
      if (connection !== undefined) application.refused(connection, code, why);
    },
    onEmpty: (connection) => application.empty(connection),
    isBusy,
    isWatching: (connection) => watches.has(connection.id),
    redeem: (connection, ticket, received) => socket.redeem(connection, ticket, received),
    acceptTunnel: parts.replication.acceptTunnel,
    batch: (handle) => driver.batch(handle),
    settle: () => driver.settle(),
    admission: {
      openRequests: () => driver.open_requests,
      isHeldUp: () => driver.disk_is_behind,
      isAtLimit: (connection) => driver.isAtLimit(connection.id),
      isExempt: (connection) => application.reads(connection) || parts.attachments.serves(connection),
    },
    log,
  });
}

/** Routes client messages to the core, the application or the node. */
class ClientRequests {
  readonly #options: ClientPortOptions;
  readonly #members: MemberRequests;

  constructor(options: ClientPortOptions) {
    this.#options = options;
    this.#members = new MemberRequests(options);
  }

  /** Handles a half-closed connection: the client has stopped sending but still reads. */
  ended(connection: ClientConnection): void {
    const { state, driver, application, watches } = this.#options;
    if (application.reads(connection)) application.ended(connection);
    else if (this.#members.ended(connection)) return;
    else if (watches.ended(connection.id)) connection.probeUntilClosed();
    else {
      driver.clientEnded(connection);
      // The client may have given up. Its queued requests are dropped once the connection is known to be closed.
      if (state.clients.is_overloaded === true) connection.probeUntilClosed();
    }
  }

  /** Refuses a new write while the pending alarms and calls are at their limit, or a second voter is awaited. */
  #refusesWrite(connection: ClientConnection, message: ClientMessage): boolean {
    const { state, driver, options, whyFull } = this.#options;
    // A program's files must be in the log before a second machine joins. Its proxy admits no client meanwhile.
    const awaited = options.members_write ? undefined : whyAwaitingVoter(state.learner.membership, options);
    const why = awaited?.text ?? whyFull();
    if (why === undefined || message.type !== MessageType.ClientRequest) return false;
    // Earlier messages of this batch may open the session or be the original of a retry.
    driver.settle();
    const request = asNewWrite(state, connection.id, message);
    if (request !== undefined) connection.refuse('overloaded', why, request);
    return request !== undefined;
  }

  handle(connection: ClientConnection, message: ClientMessage): void {
    const { state, driver, watches, application, sent_responses, options, onDone } = this.#options;
    switch (message.type) {
      case MessageType.ClientRequest:
      case MessageType.ClientConnectRequest:
        if (message.cluster !== undefined && message.cluster !== state.config.shown) {
          const text =
            'this node belongs to another cluster than the one that this ' +
            'client first connected to; create a new client to use it';
          return connection.refuse('not-allowed', text, message.request);
        }
        if (isDigestQuery(message)) {
          connection.send(digestsFor(message, state, sent_responses));
          return;
        }
        if (isResponseQuery(message)) {
          connection.send(answerFor(message, state.clients.answers));
          return;
        }
        if (isMembersRequest(message)) return this.#members.handle(connection, message);
        if (watches.take(connection, message)) return;
        if (this.#refusesWrite(connection, message)) return;
        driver.dispatchClient(connection, { type: 'client', connection: connection.id, message });
        return;
      case MessageType.ClientApp: {
        if (message.members !== undefined && message.members !== listOf(state.config)) {
          const text = 'this node belongs to another cluster with a different log';
          return connection.refuse('not-allowed', text, message.request);
        }
        if (isAttachmentRequest(message)) return void this.#options.attachments.handle(connection, message);
        // A copy of the log without its attachments would pass for a complete backup.
        const format = state.learner.configuration?.format ?? 0;
        if (message.members !== undefined && format >= ATTACHMENTS_FORMAT && (message.format ?? 0) < format) {
          const text = `the log has format ${format}, which this client cannot copy; upgrade paxosd on its machine`;
          return connection.refuse('not-allowed', text, message.request);
        }
        return application.handle(connection, message);
      }
      case MessageType.AppResponse:
        application.handle(connection, message);
        return;
      case MessageType.Done:
        if (acceptsDone(connection, options)) return onDone(connection.remote);
        connection.refuse(
          'not-allowed',
          "Done is accepted only from the node's own machine; start " +
            'the node with --allow-remote-done to allow other machines',
        );
    }
  }
}

export interface ClientWriterOptions {
  /** The leader's resolved IP address. */
  readonly leader: () => Address | undefined;
  readonly members: () => Membership;
  /** The founding members. */
  readonly agents: readonly Address[];
}

/**
 * Adds addresses to messages for clients. A redirect includes the leader's IP address, because a client may
 * be unable to resolve its host name. The response to a read without a session includes the current member
 * addresses.
 */
export class ClientWriter extends MessageWriter {
  readonly #options: ClientWriterOptions;
  #membership: Membership | undefined;
  /** Cached addresses of `#membership`; undefined if they equal those of the founding members. */
  #addresses: string | undefined;
  /** The last response to a watch. The watchers of one value are sent the same bytes in succession. */
  #shared: { readonly message: ClientResponse; readonly encoded: Encoded } | undefined;

  constructor(self: Address, options: ClientWriterOptions) {
    super(self);
    this.#options = options;
  }

  get #members(): string | undefined {
    const membership = this.#options.members();
    if (membership !== this.#membership) this.#addresses = newAddresses(membership, this.#options.agents);
    this.#membership = membership;
    return this.#addresses;
  }

  override write(message: Message): Encoded {
    if (message.type === MessageType.ClientResponse && message.read && message.request.id === NO_CLIENT) {
      const members = this.#members;
      const full = members === undefined ? message : { ...message, members };
      return message.watch === true ? this.#writeShared(full) : super.write(full);
    }
    if (message.type !== MessageType.ClientRedirect || isIP(message.leaderaddress) !== 0) {
      return super.write(message);
    }
    const leaderhost = this.#options.leader()?.address;
    return super.write(leaderhost === undefined ? message : { ...message, leaderhost });
  }

  #writeShared(message: ClientResponse): Encoded {
    const { message: last, encoded } = this.#shared ?? {};
    const is_same = last?.entry === message.entry && last.request.no === message.request.no;
    if (
      encoded !== undefined &&
      is_same &&
      last.members === message.members &&
      last.value === message.value
    ) {
      return encoded;
    }
    const bytes = joined([super.write(message)]);
    const writeTo = (target: Buffer, at: number): number => at + bytes.copy(target, at);
    this.#shared = { message, encoded: { length: bytes.length, writeTo } };
    return this.#shared.encoded;
  }
}
