/**
 * Parses the administrative commands on the client port, and routes each to the node that is responsible for
 * it (spec.md, "Cluster administration").
 *
 *     list, log, report                                 any node, from its own state
 *     move-program, force-move-program, crash-program   the primary
 *     all other commands                                the leader
 *
 * Another node responds with a redirect. To remove, replace or move the primary, the client is first
 * redirected to the primary, which switches over, and then to the leader, which makes the change.
 *
 * Invariants:
 *
 * - A command that changes the cluster passes `acceptsMemberChange` before it is routed.
 * - Each command gets one reply: a response, an error or a redirect. A half-closed connection stays open for
 *   it.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { inheritedEnd } from '../core/state/proposer-state.js';
import { formatAddress, readAddress, type Address } from '../core/types/address.js';
import { target } from '../core/liveness/catchup.js';
import { knownLeader } from '../core/liveness/election.js';
import { errorText, type ErrorCode } from '../core/types/errors.js';
import { entry, idOfAgent, memberId, type AgentIndex, type Entry, type MemberId } from '../core/types/ids.js';
import { addressAt, indexOf, writeMembership, type Member } from '../core/types/membership.js';
import { MessageType, type ClientRequest, type Message } from '../core/types/message.js';
import type { AgentState } from '../core/state/state.js';
import type { Driver } from '../driver/driver.js';
import type { Predecessor } from '../journal/identity.js';
import { REPORT } from '../net/agents/queries.js';
import type { ClientConnection } from '../net/clients/client-connection.js';
import type { ChangeResult } from './members/changes.js';
import type { ReplicationPeers } from './program/node/replication-peers.js';
import { whyNotServed, type ReplicationMember } from './program/program-status.js';
import type { Members } from './members/members.js';
import type { Peers } from './members/peers.js';
import { pairText, type MemberList } from './members/member-list.js';
import { acceptsMemberChange, type AgentOptions } from '../options/options.js';
import { withoutArguments } from '../common/command-arguments.js';
import { withoutQuotedValues } from '../common/quoted-values.js';
import { holds } from '../keys/roles.js';
import { list } from '../common/english-list.js';
import type { CommandTimeout } from './members/command-timeout.js';
import { phaseOf } from './program/program-phase.js';
import { FORCE_ADVICE } from './program/node/switchover.js';

type Requester = Pick<ClientConnection, 'send' | 'close' | 'is_local' | 'remote'> &
  Partial<Pick<ClientConnection, 'role'>>;

type MembersRequest = ClientRequest & Required<Pick<ClientRequest, 'members'>>;

/** Result of `rewrite`: the newly active version, and the number of earlier responses that it invalidates. */
export interface Rewritten {
  readonly version: string;
  readonly different: number;
  /** The leader first rebuilds its state, and may yet keep the present one. */
  readonly is_rebuilding?: true;
}

/** Result of `skip`. `discarded` says what the entry is, unless it was already skipped. */
export interface Skipped {
  readonly entry: Entry;
  readonly discarded?: string;
}

/**
 * Operator commands that concern the application. Each resolves to an error message if it is refused, or to
 * undefined if leadership has moved.
 */
export interface EntryDecisions {
  /** Runs an audit, and resolves to the result of each member. It is never refused. */
  audit(): Promise<object>;
  rewrite(entry: Entry): Promise<Rewritten | string | undefined>;
  accept(version: string): { readonly version: string } | string;
  skip(entry: Entry, accepts_loss: boolean): Promise<Skipped | CommandTimeout | string | undefined>;
}

export interface MemberRequestsOptions {
  readonly state: AgentState;
  readonly driver: Pick<Driver, 'dispatch'>;
  readonly members: Members;
  readonly decisions: EntryDecisions;
  readonly peers: Pick<Peers, 'hosts' | 'command'>;
  readonly replication: Pick<
    ReplicationPeers,
    'status' | 'primary' | 'move' | 'force' | 'crash' | 'members' | 'self' | 'voters'
  >;
  /** Returns this node's status report. */
  readonly report: () => object;
  readonly options: AgentOptions;
  /** The clusters whose log this one continues, if any. */
  readonly before?: readonly Predecessor[] | undefined;
  /** The volume ids with which `--auto-init` created the cluster, if this node took part. */
  readonly founders?: readonly string[] | undefined;
  readonly nonce?: string | undefined;
}

/** Describes a node's log for programs that copy it. */
export interface LogDescription {
  /** The ID of the reporting member. */
  readonly member: MemberId;
  readonly leader: string | null;
  /** The founding members. Later members appear in the log by ID. */
  readonly agents: readonly string[];
  /** The cluster's name, if it was rebuilt. */
  readonly cluster?: string | undefined;
  /** The clusters whose log this one continues. */
  readonly before?: readonly Predecessor[] | undefined;
  /** The volume ids with which `--auto-init` created the cluster, if this node took part. */
  readonly founders?: readonly string[] | undefined;
  readonly membership: object;
  /** All entries below this index are chosen. */
  readonly committed: number;
  /** Set on a new leader until it has committed the entries that its predecessors may have acknowledged. */
  readonly is_taking_over?: true;
  /**
   * The number of the leadership check that this request causes on a leader, and that of the last one
   * that a majority has confirmed. Once `confirmed` reaches the `requested` of a response, `committed` covers
   * every write that was acknowledged before that request. Absent before release 0.8.0.
   */
  readonly check?: { readonly requested: number; readonly confirmed: number };
  /** The highest round that the node has seen. */
  readonly round: number;
}

/** The result of a command: its response, the reason for the refusal, or the node that must handle it. */
type Outcome =
  | { readonly ok: true; readonly answer: object }
  | (ChangeResult & { readonly ok: false })
  | { readonly ok: false; readonly code: ErrorCode; readonly text: string }
  | { readonly ok: false; readonly redirect_to: Address };

/**
 * Under load, a primary pauses its program while the log is late, and does not report itself as the primary
 * meanwhile.
 */
const PRIMARY_WAIT_MS = 2_000;
const PRIMARY_POLL_MS = 50;

/** The commands whose response has the start flags for the new member. */
const NEW_MEMBER = /^(add|replace) /;

/**
 * Whether the message is a membership command. These are encoded as queries, which are harmless to releases
 * that do not support them.
 */
export function isMembersRequest(message: Message): message is MembersRequest {
  return message.type === MessageType.ClientRequest && message.request.noset && message.members !== undefined;
}

export class MemberRequests {
  readonly #options: MemberRequestsOptions;
  /** Connections that wait for a result, and whether each is half-closed. */
  readonly #waiting = new Map<Requester, { has_ended: boolean }>();

  constructor(options: MemberRequestsOptions) {
    this.#options = options;
  }

  handle(requester: Requester, message: MembersRequest): void {
    const { options, members, peers, report } = this.#options;
    const [verb = '', ...words] = message.members.split(' ');
    if (verb === 'list' && words.length === 0) return respond(requester, message, members.list());
    if (verb === REPORT && words.length === 0) return respond(requester, message, report());
    if (verb === 'log' && words.length === 0) return respond(requester, message, this.#describeLog());
    const command = this.#parseCommand(verb, words);
    if (command === undefined) {
      return refuse(
        requester,
        message,
        'change-refused',
        `this release does not support "${message.members}"`,
      );
    }
    // `join` only returns the initial configuration of a new node and changes nothing.
    if (verb !== 'join' && !acceptsMemberChange(requester, peers.hosts, options)) {
      const text =
        "this command is accepted only from the members' machines; start " +
        'the nodes with --allow-remote-members to allow other machines';
      return refuse(requester, message, 'not-allowed', text);
    }
    this.#execute(requester, message, () => this.#route(verb, words[0] ?? '', command));
  }

  /** Runs a command if this node is responsible for it. `name` is its first argument. */
  async #route(verb: string, name: string, command: () => Promise<Outcome>): Promise<Outcome> {
    const { state, members } = this.#options;
    const stops_member = verb === 'remove' || verb === 'replace' || verb === 'move';
    if (verb === 'force-move-program') return this.#onPrimary(command, this.#stuck_primary);
    const is_switchover = verb === 'move-program' || verb === 'crash-program';
    if (is_switchover || stops_member) await this.#awaitPrimary();
    if (is_switchover) return this.#onPrimary(command);
    if (stops_member && this.#needsSwitchover(name)) return this.#onPrimary(() => this.#switchOver(verb));
    const leader = knownLeader(state);
    if (leader === undefined) return { ok: false, code: 'no-leader', text: whyNoLeader(members.list()) };
    if (leader !== state.config.self) return { ok: false, is_elsewhere: true };
    if (stops_member && this.#isPausedPrimary(name)) {
      const text = `cannot ${verb} the primary without a switchover: it has paused its program. Try again`;
      return { ok: false, text };
    }
    return command();
  }

  /** Waits briefly if this node has a managed program, but knows no primary. */
  async #awaitPrimary(): Promise<void> {
    const { replication } = this.#options;
    for (let waited_ms = 0; waited_ms < PRIMARY_WAIT_MS; waited_ms += PRIMARY_POLL_MS) {
      if (replication.primary !== undefined || replication.status === undefined) return;
      await pause(PRIMARY_POLL_MS);
    }
  }

  /** Whether this member is the primary, and another voter has a replica. */
  #needsSwitchover(name: string): boolean {
    const { replication } = this.#options;
    const { primary } = replication;
    return primary !== undefined && primary.node === this.#memberNamed(name)?.id && replication.voters > 1;
  }

  /** Whether `#needsSwitchover` would be true if this member had not paused its program. */
  #isPausedPrimary(name: string): boolean {
    const { status, primary, members, voters } = this.#options.replication;
    if (status === undefined || primary !== undefined || voters <= 1) return false;
    const member = members.find(({ node }) => node === this.#memberNamed(name)?.id);
    return member?.is_present === true && phaseOf(member) === 'paused';
  }

  /** After a successful switchover, the client is redirected to the leader, which makes the change. */
  async #switchOver(verb: string): Promise<Outcome> {
    const outcome = await this.#options.replication.move(undefined);
    if (outcome.ok) return { ok: false, is_elsewhere: true };
    return { ok: false, text: `cannot ${verb} the primary without a switchover: ${outcome.text}` };
  }

  /** A primary that has stopped or paused its program, and so does not serve. */
  get #stuck_primary(): ReplicationMember | undefined {
    return this.#options.replication.members.find(
      (member) => member.is_present && (member.health === 'stopping' || phaseOf(member) === 'paused'),
    );
  }

  /** A switchover is handled by the primary, not by the leader. `fallback` applies if no primary serves. */
  async #onPrimary(command: () => Promise<Outcome>, fallback?: ReplicationMember): Promise<Outcome> {
    const { status, primary = fallback, self } = this.#options.replication;
    if (primary?.node === self) return await command();
    if (primary !== undefined) return { ok: false, redirect_to: primary.address };
    if (status === undefined) {
      const text =
        'this node has no managed program to move; to change the leader, run "paxosd transfer-leader"';
      return { ok: false, text };
    }
    const advice = this.#stuck_primary === undefined ? '' : `. ${FORCE_ADVICE}`;
    return { ok: false, text: `${whyNotServed(status)?.text}; it can be moved when it runs${advice}` };
  }

  #execute(requester: Requester, message: MembersRequest, command: () => Promise<Outcome>): void {
    const { state, options } = this.#options;
    this.#waiting.set(requester, { has_ended: false });
    void command().then((outcome) => {
      const start = NEW_MEMBER.test(message.members) ? options.start_flags : undefined;
      if (outcome.ok) respond(requester, message, { ...outcome.answer, start });
      else if ('redirect_to' in outcome) redirect(requester, outcome.redirect_to);
      else if ('code' in outcome) refuse(requester, message, outcome.code, outcome.text);
      else if ('text' in outcome) {
        refuse(requester, message, 'is_timeout' in outcome ? 'timeout' : 'change-refused', outcome.text);
      } else {
        redirect(requester, addressAt(state.learner.membership, knownLeader(state) ?? state.config.self));
      }
      const has_ended = this.#waiting.get(requester)?.has_ended;
      this.#waiting.delete(requester);
      if (has_ended === true) requester.close();
    });
  }

  /**
   * Handles a half-close. Returns true if a result is pending, in which case the connection is closed after
   * it is sent.
   */
  ended(requester: Requester): boolean {
    const waiting = this.#waiting.get(requester);
    if (waiting !== undefined) waiting.has_ended = true;
    return waiting !== undefined;
  }

  /** Returns the function that executes a command; undefined if this release does not support it. */
  #parseCommand(verb: string, words: readonly string[]): (() => Promise<Outcome>) | undefined {
    const [first = '', second = '', ...rest] = words;
    if (rest.length > 0) return undefined;
    const decision = this.#parseDecision(verb, first, second);
    if (decision !== undefined) return decision;
    if (verb === 'move-program' && second === '') return () => this.#move(first, 'move');
    if (verb === 'force-move-program' && second === '') return () => this.#move(first, 'force');
    if (verb === 'crash-program' && first !== '' && second === '') return () => this.#crash(first);
    if (verb === 'transfer-leader' && second === '') return () => this.#transfer(first);
    return this.#parseMembershipCommand(verb, first, second);
  }

  #parseDecision(verb: string, first: string, second: string): (() => Promise<Outcome>) | undefined {
    const { decisions } = this.#options;
    if (verb === 'audit' && first === '' && second === '') return () => decisions.audit().then(decided);
    if (verb === 'accept-version' && first !== '' && second === '') {
      return () => Promise.resolve(decided(decisions.accept(first)));
    }
    if (!isEntry(first)) return undefined;
    const at = entry(Number(first));
    if (verb === 'rewrite' && second === '') return () => decisions.rewrite(at).then(decided);
    const is_skip = verb === 'skip' && (second === '' || second === 'accept-loss');
    return is_skip ? () => decisions.skip(at, second !== '').then(decided) : undefined;
  }

  #parseMembershipCommand(verb: string, first: string, second: string): (() => Promise<Outcome>) | undefined {
    const { changes } = this.#options.members;
    const at = readAddress(first);
    const place = readAddress(second);
    if (verb === 'join' && at !== undefined && second === '') {
      return () => Promise.resolve(this.#joinInfo(at));
    }
    if (verb === 'add' && at !== undefined && (second === '' || second === 'learner')) {
      return () => changes.add(at, second === '' ? 'joining' : 'learner').then(changed);
    }
    if (verb === 'remove' && first !== '' && second === '') {
      return () => this.#withMember(first, ({ id }) => changes.remove(id));
    }
    if (verb === 'replace' && place !== undefined) {
      return () => this.#withMember(first, ({ id }) => changes.replace(id, place));
    }
    if (verb === 'move' && place !== undefined) {
      return () => this.#withMember(first, ({ id }) => changes.move(id, place));
    }
    return undefined;
  }

  async #withMember(
    name: string,
    change: (member: Pick<Member, 'id'>) => Promise<ChangeResult>,
  ): Promise<Outcome> {
    const { changes } = this.#options.members;
    // Accept the ID of a member that has already been removed.
    const member =
      this.#memberNamed(name) ??
      (/^[1-9][0-9]{0,8}$/.test(name) ? { id: memberId(Number(name)) } : undefined);
    return member === undefined ? { ok: false, text: changes.unknown(name) } : changed(await change(member));
  }

  async #move(name: string, form: 'move' | 'force'): Promise<Outcome> {
    const { members, replication } = this.#options;
    const member = this.#memberNamed(name);
    if (name !== '' && member === undefined) return { ok: false, text: members.changes.unknown(name) };
    const outcome = await replication[form](member?.id);
    return outcome.ok ? { ok: true, answer: { member: outcome.member } } : outcome;
  }

  async #crash(name: string): Promise<Outcome> {
    const { members, replication } = this.#options;
    const member = this.#memberNamed(name);
    if (member === undefined) return { ok: false, text: members.changes.unknown(name) };
    return replication.crash(member.id);
  }

  async #transfer(name: string): Promise<Outcome> {
    const { changes, handover } = this.#options.members;
    const member = this.#memberNamed(name);
    if (name !== '' && member === undefined) return { ok: false, text: changes.unknown(name) };
    if (member !== undefined && member.role !== 'voter') {
      return { ok: false, text: `member ${member.id} is not a voter` };
    }
    const to: AgentIndex | undefined = member && indexOf(member);
    const outcome = await handover.transfer(to);
    return outcome.ok ? { ok: true, answer: { leader: idOfAgent(outcome.leader) } } : outcome;
  }

  /** Returns the information needed to read the log and identify the members in it. */
  #describeLog(): LogDescription {
    const { state, driver, before, founders } = this.#options;
    const requested = state.clients.reads.checks + 1;
    driver.dispatch({ type: 'check-leadership' });
    const check = { requested, confirmed: state.clients.reads.confirmed_check ?? 0 };
    const { config, learner, seen, proposer } = state;
    const { term } = proposer;
    const is_taking_over = term !== undefined && learner.committed < inheritedEnd(term);
    const leader = knownLeader(state);
    const address = leader === undefined ? undefined : addressAt(learner.membership, leader);
    return {
      member: idOfAgent(config.self),
      leader: address === undefined ? null : formatAddress(address),
      agents: config.agents.map(formatAddress),
      cluster: config.cluster,
      before,
      founders,
      membership: writeMembership(learner.membership),
      committed: Math.max(learner.committed, target(state)),
      ...(is_taking_over && { is_taking_over }),
      check,
      round: Math.max(0, seen),
    };
  }

  /** Returns the initial configuration of a new member: its ID and the membership. */
  #joinInfo(address: Address): Outcome {
    const { state, peers, before, nonce } = this.#options;
    const { membership } = state.learner;
    const name = formatAddress(address);
    const member = this.#memberNamed(name);
    if (member === undefined || member.role === 'gone') {
      const text = `no member has been added at ${name}; run "${peers.command(`add ${name}`)}" on a member's machine first`;
      return { ok: false, text };
    }
    if (member.journal !== '' || member.role === 'voter' || member.demoted_ms !== undefined) {
      const text =
        `member ${member.id} at ${name} has voted with another data directory; if that is lost, ` +
        `run "${peers.command(`replace ${member.id} ${name}`)}" on a member's machine first`;
      return { ok: false, text };
    }
    const { agents, cluster } = state.config;
    const origin = { agents: agents.map(formatAddress), cluster, nonce, before };
    return { ok: true, answer: { id: member.id, ...origin, membership: writeMembership(membership) } };
  }

  /** Finds a member by ID or address. If two have the same address, returns the newer one. */
  #memberNamed(name: string): Member | undefined {
    const { members } = this.#options.state.learner.membership;
    return members.findLast(({ id, address }) => name === String(id) || name === formatAddress(address));
  }
}

/** Returns the error message for a command that needs a leader when there is none. */
function whyNoLeader({ members, self, may_fail, pair }: MemberList): string {
  if (pair?.state === 'waiting') return `no quorum. ${pairText(pair) ?? ''}`;
  if (may_fail >= 0) return 'the cluster has no leader; try again';
  const away = members.filter(
    ({ id, role, presence }) => role === 'voter' && presence !== 'here' && id !== self,
  );
  const names = list(away.map(({ address }) => address));
  return (
    'no quorum: membership changes need a majority of the voters. Start ' +
    `${names} again. If their disks are permanently lost, rebuild the ` +
    'cluster from the remaining data; see "paxosd recover --help"'
  );
}

function changed(outcome: ChangeResult): Outcome {
  if (!outcome.ok) return outcome;
  const { member, is_here } = outcome;
  return { ok: true, answer: { member, ...(is_here && { is_here }) } };
}

function isEntry(word: string): boolean {
  return /^[0-9]{1,15}$/.test(word);
}

function decided(outcome: object | CommandTimeout | string | undefined): Outcome {
  if (outcome === undefined) return { ok: false, is_elsewhere: true };
  if (typeof outcome === 'string') return { ok: false, text: outcome };
  return 'is_timeout' in outcome ? outcome : { ok: true, answer: outcome };
}

export function respond(
  requester: Pick<Requester, 'send' | 'role'>,
  { request, entry: asked, members }: MembersRequest,
  answer: object,
): void {
  // Without a key there are no roles, and every client may read the log.
  const may_read_log = requester.role === undefined || holds(requester.role, 'app');
  const json = may_read_log ? JSON.stringify(answer) : withoutQuotedValues(JSON.stringify(answer));
  // Another member shows a report to its own clients, and cannot recognize this node's commands in it.
  // Only an operator may add a member, even without a key, and the new member needs the complete commands.
  const has_arguments = (requester.role === 'operate' && members !== REPORT) || NEW_MEMBER.test(members);
  const value = has_arguments ? json : withoutArguments(json);
  requester.send({ type: MessageType.ClientResponse, request, entry: asked, value, members });
}

function refuse(requester: Requester, { request }: MembersRequest, code: ErrorCode, text: string): void {
  requester.send({ type: MessageType.Error, error: errorText(code, text), request, entry: entry(0) });
}

function redirect(requester: Requester, leader: Address | undefined): void {
  const { address: leaderaddress = '', port: leaderport = '' } = leader ?? {};
  requester.send({ type: MessageType.ClientRedirect, leaderaddress, leaderport });
}
