import type { Log } from '../../../../src/common/logging.js';
import { indexOfAddress, type Address } from '../../../../src/core/types/address.js';
import { recover } from '../../../../src/core/agent.js';
import type { ConfigurationEntry } from '../../../../src/core/types/configuration.js';
import { indexOf, type Member } from '../../../../src/core/types/membership.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import type { Event } from '../../../../src/core/types/event.js';
import type { AgentIndex, Position } from '../../../../src/core/types/ids.js';
import { isBehind } from '../../../../src/core/liveness/catchup.js';
import { InvariantError } from '../../../../src/core/state/invariants.js';
import { MESSAGE_NAMES } from '../../../../src/core/types/message.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { Driver, type DriverCallbacks } from '../../../../src/driver/driver.js';
import { KeyEnabler } from '../../../../src/driver/key-enabler.js';
import { LargeValueTransport } from '../../../../src/driver/large-value-transport.js';
import { Watches } from '../../../../src/driver/watches.js';
import type { LogFetch, SnapshotReceiver } from '../../../../src/driver/ports.js';
import type { Journal } from '../../../../src/journal/journal.js';
import type { FetchOptions } from '../../../../src/net/log/fetch-log.js';
import { nextConfiguration } from '../../../../src/cluster/members/plan.js';
import type { NodeSnapshots } from '../../../../src/cluster/snapshots/node-snapshots.js';
import { checkFuzzedPackets, stateText, type FuzzedPackets } from '../checkers/fuzzed-packets.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import type { StreamEnd } from '../world/network.js';
import type { World } from '../world/world.js';
import { ProcessAttachments } from './attachments.js';
import { Connections } from './connections.js';
import { readDatagram, type Received } from './inbox.js';
import { ClusterMembers } from './cluster-members.js';
import { SimulatedPorts } from './ports.js';
import { SimulatedTransport } from './transport.js';
import { ProcessTime } from './process-time.js';
import { SteadyApp, type NodeApp } from './node-app.js';
import { Process, type Core, type Machine } from './process.js';
import { Records } from './records.js';
import { isForOlder, REFUSED } from './releases.js';
import { ProcessSnapshots } from './snapshots.js';
import { VersionedApp, type StoredResponses } from './versioned-app.js';
import type { StopRequest } from '../../../../src/server/leave.js';
import { claimsLeadership } from '../../../../src/cluster/members/isolation.js';
import { APPLICATION, REPLICA } from '../../../../src/options/consumer.js';

/** Datagrams that a socket buffers while the process is paused. */
const RECEIVE_BUFFER_DATAGRAMS = 166;

/** Probability that a peer is connected when a large value is to be sent. */
const CONNECTED = 0.7;

/** The result of recovery. */
export interface Recovered {
  /** An agent at the start of the journal. */
  readonly state: AgentState;
  readonly records: readonly JournalRecord[];
  readonly snapshots: NodeSnapshots | undefined;
  readonly responses: StoredResponses | undefined;
}

/**
 * One run of a node's process: the real core and driver in a simulated environment. Its memory is lost when
 * it dies.
 */
export class Incarnation implements Core {
  readonly state: AgentState;
  readonly driver: Driver;
  readonly watches: Watches;
  /** It crashes after executing this many more effects. */
  crash_after: { effects: number; readonly power: boolean; readonly down_ms: number } | undefined;
  /** How long it stays down after a leadership transfer; undefined if it keeps running. */
  #departs_ms: number | undefined;
  /** The process is about to exit and accepts no more messages. */
  #has_left = false;
  /** Set if the plan adds members or changes application versions. */
  readonly members: ClusterMembers | undefined;
  readonly #process: Process;
  #arrivedDatagrams = 0;
  readonly #ports: SimulatedPorts;
  /** Set if the plan has links. */
  readonly #transport: SimulatedTransport | undefined;
  readonly #records: Records;
  readonly #connections: Connections;
  readonly #large_values: LargeValueTransport;
  readonly #key_enabler: KeyEnabler;
  readonly #snapshots: ProcessSnapshots | undefined;
  readonly #attachments: ProcessAttachments | undefined;
  readonly #app: NodeApp;
  /** `#app`, if application versions change. */
  readonly versioned: VersionedApp | undefined;
  /** Set if the application requests the time, and its version never changes. */
  readonly steady_time: ProcessTime | undefined;
  /** Whether an orderly stop has begun. */
  is_leaving = false;
  /** Collects the effects while fuzzed packets are checked. */
  #wanted: Effect[] | undefined;

  constructor(
    private readonly machine: Machine,
    journal: Journal,
    { state, records, snapshots, responses }: Recovered,
    private readonly onFailure: (error: Error) => void,
  ) {
    this.state = state;
    this.#process = new Process(machine);
    this.#records = new Records(this.#process, journal);
    const { drafts, plan } = machine.world;
    const store = drafts && snapshots?.attachments;
    this.#attachments =
      drafts && store && new ProcessAttachments(this.#process, this, journal, store, drafts);
    this.#replay(records, store);
    this.#snapshots = snapshots && new ProcessSnapshots(this.#process, this, journal, snapshots);
    this.#connections = new Connections(this.#process, this, this.#records, this.#snapshots);
    this.#transport = this.#newTransport();
    this.#ports = this.#newPorts();
    const log: Log = (level, code) => this.#note(level, code);
    if (plan.time !== undefined && plan.versions === undefined) {
      this.steady_time = new ProcessTime(this.#process, this, this.#ports, () => this.app);
    }
    this.driver = new Driver({
      state,
      journal: this.#records,
      ports: this.#ports,
      callbacks: this.#callbacks(),
      transfer: snapshots?.transfer ?? NO_SNAPSHOTS,
      attachments: store,
      downloadingSince_ms: () => this.#attachments?.downloading_since_ms,
      consumer:
        plan.attachments?.raise_ms !== undefined && plan.witness !== machine.index ? REPLICA : APPLICATION,
      read_guard: {
        mayRequest: (leader) => this.versioned?.components.read_guard.mayRequest(leader) ?? true,
        mayReuse: () => this.versioned?.components.read_guard.mayReuse() ?? true,
      },
      step: (event) => this.#step(event),
      ahead: (message) => this.time?.timekeeper.ahead(message),
      log,
      limited_log: log,
      log_debug: false,
    });
    this.watches = this.#newWatches();
    this.#large_values = this.#newLargeValueTransport();
    this.#key_enabler = this.#newKeyEnabler();
    const { spares, versions } = plan;
    if (spares !== undefined || versions !== undefined) {
      this.members = new ClusterMembers(
        this.#process,
        this,
        this.#ports.time,
        () => this.#randomHex(),
        () => this.versioned,
      );
    }
    if (responses !== undefined && snapshots !== undefined && this.members !== undefined) {
      this.versioned = this.#newVersionedApp(journal, responses, snapshots, this.members);
    }
    this.#app = this.versioned ?? new SteadyApp(this.#process, this, this.#records, this.#snapshots?.states);
  }

  get time(): Pick<ProcessTime, 'timekeeper'> | undefined {
    return this.versioned === undefined
      ? this.steady_time
      : { timekeeper: this.versioned.components.scheduler.time };
  }

  #newTransport(): SimulatedTransport | undefined {
    const { links } = this.#world.network;
    return links && new SimulatedTransport(this.#process, links, this);
  }

  #newPorts(): SimulatedPorts {
    return new SimulatedPorts(this.#process, (end) => this.#connections.track(end), this.#transport?.agent);
  }

  #replay(records: readonly JournalRecord[], store: NodeSnapshots['attachments'] | undefined): void {
    for (const record of records) {
      this.#records.remember(record);
      store?.recorded(record);
      this.#attachments?.onRecord(record);
      this.#guarded(() => recover(this.state, record));
    }
  }

  #newVersionedApp(
    journal: Journal,
    stored: StoredResponses,
    snapshots: NodeSnapshots,
    members: ClusterMembers,
  ): VersionedApp {
    const { time, clock } = this.#ports;
    return new VersionedApp(this.#process, {
      core: this,
      records: this.#records,
      journal,
      stored,
      snapshots,
      members,
      time,
      clock,
      randomHex: () => this.#randomHex(),
      log: (level, code, text) => {
        this.#world.trace.note('application', this.machine.index, code, text);
        this.#note(level, code);
      },
    });
  }

  #newWatches(): Watches {
    const { state, driver } = this;
    const { clock, after } = this.#ports;
    return new Watches({
      state,
      driver,
      clock,
      after,
      submit: (index, reads) => this.#app.read(index, reads),
      onNote: (code) => this.#world.counters.add(`watches ended: ${code}`),
    });
  }

  #newLargeValueTransport(): LargeValueTransport {
    const { machine } = this;
    const { agents, random } = machine.world;
    return new LargeValueTransport({
      state: this.state,
      whyNotAll: () =>
        machine.agents.length === agents.length && !this.#isMixed()
          ? undefined
          : 'not all members support large values',
      reaches: (peer) =>
        this.#transport?.agent.reaches(peer) ?? (peer !== machine.world.older && random.chance(CONNECTED)),
      newConfiguration: () => this.#newConfiguration(),
      dispatch: (event) => this.driver.dispatch(event),
      after: this.#ports.after,
    });
  }

  #newKeyEnabler(): KeyEnabler {
    const { machine } = this;
    const { agents, drafts } = machine.world;
    return new KeyEnabler({
      state: this.state,
      has_attachments: drafts !== undefined,
      whyNotAll: () =>
        machine.agents.length === agents.length && !this.#isMixed()
          ? undefined
          : 'not all members support keys',
      newConfiguration: () => this.#newConfiguration(),
      dispatch: (event) => this.driver.dispatch(event),
      after: this.#ports.after,
    });
  }

  /** Whether a node is a basic member, which blocks newer features. */
  #isMixed(): boolean {
    const { older, counters } = this.#world;
    if (older !== undefined) counters.add(REFUSED);
    return older !== undefined;
  }

  get #world(): World {
    return this.machine.world;
  }

  /** Attaches the snapshots before the node takes part. */
  async attach(): Promise<void> {
    await this.#snapshots?.attach(
      this.#app,
      ({ peer }) => ({
        fetch: (name) =>
          this.#attachments?.fetch(peer, name) ?? Promise.reject(new Error('the plan has no attachments')),
        close: () => undefined,
      }),
      (member) => this.members?.peers.peerState(member).saved,
    );
    if (this.versioned !== undefined) await this.versioned.attach();
  }

  begin(): void {
    this.driver.dispatch({ type: 'start' });
    this.members?.beat();
    this.members?.tiebreaker?.start();
    this.steady_time?.beat();
    this.#app.begin();
    this.#attachments?.begin();
  }

  die(power: boolean): void {
    this.#process.dead = true;
    this.driver.stop();
    this.#large_values.stop();
    this.#key_enabler.stop();
    this.steady_time?.stop();
    this.members?.stop();
    this.#app.kill();
    this.#connections.stop(power);
    if (!power) this.#transport?.breakConnections();
  }

  heal(): void {
    this.crash_after = undefined;
    if (this.paused) this.resume();
    this.app?.heal();
  }

  /** The part of a graceful shutdown that concerns application versions. The process may exit afterwards. */
  async leave(request: StopRequest): Promise<void> {
    this.is_leaving = true;
    await this.versioned?.leave(request);
    this.driver.stop();
    this.#has_left = true;
    await this.versioned?.close();
  }

  get app(): NodeApp['program'] {
    return this.#app.program;
  }

  /** Transfers leadership. With `down_ms`, the node then stops, as on SIGTERM, for that long. */
  handOver(successor: AgentIndex, down_ms?: number): void {
    const { proposer, election } = this.state;
    if (this.paused || proposer.term === undefined || election.handover !== undefined) return;
    this.#departs_ms = down_ms;
    this.driver.dispatch({ type: 'hand-over', successor });
  }

  /** Makes the leader toggle whether an agent votes. */
  changeVoter(agent: AgentIndex): void {
    const { proposer, learner, config } = this.state;
    if (this.paused || proposer.term === undefined || agent === config.self || this.#isMixed()) return;
    const { next, members } = learner.membership;
    const changed = members.map((member): Member => {
      if (indexOf(member) !== agent) return member;
      return { ...member, role: member.role === 'voter' ? 'learner' : 'voter' };
    });
    const configuration = { ...this.#newConfiguration(), list: { next, members: changed } };
    this.driver.dispatch({ type: 'configure', configuration });
  }

  #newConfiguration(): ConfigurationEntry {
    return nextConfiguration(this.state.learner, () => this.#randomHex());
  }

  #randomHex(): string {
    return this.#world.random.below(2 ** 32).toString(16);
  }

  /* --- pauses ------------------------------------------------------------------------------------------- */

  get paused(): boolean {
    return this.#process.paused;
  }

  pause(): void {
    this.#process.pause();
    this.#world.trace.note('pause', this.machine.index);
  }

  resume(): void {
    if (this.#process.dead || !this.paused) return;
    const { random, plan, calm, trace } = this.#world;
    this.#arrivedDatagrams = 0;
    const timersFirst = !calm && random.chance(plan.timers_first);
    trace.note('resume', this.machine.index, timersFirst);
    this.#process.resume(timersFirst);
  }

  /* --- input -------------------------------------------------------------------------------------------- */

  /** Delivers an input now or, if paused, on resume. */
  arrive(handler: () => void): void {
    this.#process.arrive(handler);
  }

  /** A connection from a client or a peer. */
  accept(end: StreamEnd): void {
    this.#connections.accept(end);
  }

  /** Resets every connection of this process. */
  breakStreams(): void {
    this.#connections.tear();
    this.#transport?.breakConnections();
  }

  receive(source: Address, datagram: Buffer): void {
    const { counters, trace } = this.#world;
    if (this.paused && this.#arrivedDatagrams++ >= RECEIVE_BUFFER_DATAGRAMS) {
      return counters.add('fault: receive buffer full');
    }
    const transport = this.#transport?.agent;
    if (transport !== undefined) {
      return this.arrive(() => transport.receive(datagram, { ...source, port: Number(source.port) }));
    }
    this.arrive(() => {
      const { from, messages, is_raw, dropped } = this.#read(source, datagram);
      mustHold(dropped.length === 0, 'wire', () => `a peer's datagram is dropped: ${dropped.join()}`);
      if (is_raw) counters.add('votes and proposals read on the fast path', messages.length);
      const { older } = this.#world;
      // Like a real node, infer the sender's release when its message arrives.
      const is_older = from === older;
      if (is_older !== (this.state.older?.includes(from) === true)) {
        this.driver.dispatch({ type: 'older', members: is_older ? [from] : [] });
      }
      this.driver.batch(() => {
        for (const { message, text } of messages) {
          if (claimsLeadership(message) && this.#world.link_checks?.excludes(this.machine.index, from)) {
            continue;
          }
          trace.note('deliver', from, this.machine.index, MESSAGE_NAMES[message.type], text);
          if (older !== this.machine.index || isForOlder(this.state, message)) {
            this.driver.receive(from, message);
          } else counters.add('votes without their values');
        }
      });
    });
  }

  #read(source: Address, datagram: Buffer): Received {
    return readDatagram(this.machine.agents, this.machine.self, source, datagram);
  }

  /** Delivers fuzzed packets and checks the outcome. */
  attack(packets: FuzzedPackets): void {
    if (this.paused || this.#has_left) return;
    this.#connections.settle();
    const { kind, outcome, source, datagrams } = packets;
    const { counters, trace } = this.#world;
    const recorded = outcome !== 'answered';
    const before = outcome === 'safe' ? '' : stateText(this.state, recorded);
    trace.note('hostile', this.machine.index, kind, outcome);
    counters.add(`hostile, ${outcome}: ${kind}`);
    counters.add('hostile datagrams', datagrams.length);
    const effects: Effect[] = [];
    this.#wanted = effects;
    for (const datagram of datagrams) {
      const { from, messages } = this.#read(source, datagram);
      mustHold(
        outcome !== 'refused' || messages.length === 0,
        '11 bad input',
        () => `${kind}: the datagram was accepted`,
      );
      for (const { message } of messages) this.driver.dispatch({ type: 'message', from, message });
    }
    this.#wanted = undefined;
    checkFuzzedPackets(packets, before, outcome === 'safe' ? '' : stateText(this.state, recorded), effects);
  }

  /* --- events and effects ------------------------------------------------------------------------------- */

  /** Yields the effects of a step until the process crashes. */
  *#step(event: Event): Iterable<Effect> {
    const { counters } = this.#world;
    if (event.type === 'client' && event.fresh !== undefined) counters.add('reads of an older state');
    if (event.type === 'timer' && event.timer === 'accept') counters.add('retransmission ticks');
    this.#attachments?.check(event);
    this.#world.checker.promotions.onEvent(
      this.machine.index,
      this.state,
      event,
      this.#world.schedule.now_ms,
    );
    const effects = this.#guarded(() => this.#world.step(this.state, event));
    this.#wanted?.push(...effects);
    this.#world.checker.afterStep(this.machine.index, this.state);
    this.#world.onStep(this.machine.index, this.state);
    if (isBehind(this.state)) counters.add('steps with missing entries');
    this.#records.forgetBelow(this.state.learner.first);
    for (const effect of effects) {
      if (effect.type === 'cancel-fetch') counters.add('catch-up finished');
      if (effect.type === 'persist') this.#attachments?.onRecord(effect.record);
      this.#world.links_checker?.onEffect(this.state, effect);
      yield effect;
      if (this.#crashesNow()) return;
    }
  }

  #guarded<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      if (!(error instanceof InvariantError)) throw error;
      throw new SimulationFailure(
        `core: ${error.invariant}`,
        `node ${this.machine.index}: ${JSON.stringify(error.details)}`,
      );
    }
  }

  #crashesNow(): boolean {
    const { crash_after } = this;
    if (crash_after === undefined || crash_after.effects-- > 0) return false;
    // Queued datagrams may or may not have been sent.
    if (this.#world.random.chance(0.5)) this.#ports.flush();
    this.machine.crashFor(crash_after.power, crash_after.down_ms);
    return true;
  }

  #callbacks(): DriverCallbacks {
    const { trace, counters, checker } = this.#world;
    const { index } = this.machine;
    return {
      onCommitted: () => {
        this.#connections.wakeReaders();
        this.#app.wake();
        this.#snapshots?.poll();
      },
      onTermStart: () => {
        trace.note('term-start', index, this.state.proposer.term?.round);
        counters.add('terms');
        checker.onTermStart(index, this.state);
        mustHold(index !== this.#world.plan.witness, '19 witness', () => `node ${index} leads`);
        this.#app.lead();
        this.members?.lead();
        // With `--app`, a real leader logs a configuration entry that names the version.
        const { links } = this.#world.plan;
        if (links !== undefined && links.lacks_configuration !== true) this.#large_values.open();
      },
      onStepDown: (reason) => this.#onStepDown(reason),
      onFollow: (leader) => {
        trace.note('follow', index, leader);
        this.versioned?.versions.onLeader();
      },
      onFinished: () => this.versioned?.versions.finished(),
      onHandedOver: (leader) => this.#onHandedOver(leader),
      onRead: (first, reads) => this.#app.read(first, reads),
      onOpenTransport: () => {
        if (index !== this.#world.older) return this.#large_values.open();
        this.driver.dispatch({
          type: 'large-value-transport',
          refusal: 'a basic member does not support large values',
        });
      },
      onEnableKeys: () => this.#key_enabler.enable(),
      onInstalled: (snapshot) => this.#onInstalled(snapshot),
      onMembers: () => this.members?.onMembers(),
      onRemoved: () => this.machine.leave(),
      onHandled: () => {
        this.watches.poll();
        this.versioned?.components.handled();
        this.steady_time?.poll();
        this.#ports.flush();
      },
      onNote: () => undefined,
      onFatal: (error) => this.#onFatal(error),
    };
  }

  #onStepDown(reason: string): void {
    const { trace, counters } = this.#world;
    trace.note('step-down', this.machine.index, reason);
    if (reason.includes('disk')) counters.add('step-down for a stalled disk');
    counters.add(`abdicated: ${reason}`);
    this.#app.follow();
  }

  #onHandedOver(leader: AgentIndex | undefined): void {
    const { trace, counters } = this.#world;
    trace.note('handed-over', this.machine.index, leader);
    counters.add(leader === this.machine.self ? 'leadership transfers failed' : 'leadership transfers');
    this.members?.onHandedOver(leader);
    if (this.#departs_ms !== undefined) {
      this.crash_after ??= { effects: 0, power: false, down_ms: this.#departs_ms };
    }
  }

  #onInstalled({ entry }: Snapshot): void {
    const { trace, counters, checker } = this.#world;
    trace.note('installed', this.machine.index, entry);
    counters.add('snapshots installed');
    checker.onInstalled(this.machine.index, this.state);
    this.#app.reload();
  }

  /** A disk error ends the process. Any other error ends the run. */
  #onFatal(error: Error): void {
    if ('code' in error) this.onFailure(error);
    else this.#world.fail(error);
  }

  #note(level: string, code: string): void {
    const { trace, counters } = this.#world;
    if (level !== 'debug') trace.note('note', this.machine.index, code);
    counters.add(code === 'leader-gone' ? 'leader exits detected' : `note: ${code}`);
  }

  /** Opens a log stream for real code outside the driver. */
  fetchLog({ peer, ...taker }: FetchOptions): LogFetch {
    return this.#ports.fetchLog(indexOfAddress(this.#world.addresses, peer) as AgentIndex, taker);
  }

  /* --- journal callbacks -------------------------------------------------------------------------------- */

  /** Every record up to `end` is on disk. */
  onDurable(end: Position): void {
    this.#records.onDurable(end);
    this.driver.durable(end);
    if (!this.#process.dead) this.#snapshots?.durable(end);
  }

  onWriting(): void {
    this.driver.writing();
  }

  mayBegin(): boolean {
    return this.driver.mayBegin();
  }
}

/** Without snapshots there is nothing to receive. */
const NO_SNAPSHOTS: SnapshotReceiver = {
  request: () => undefined,
  take: () => Promise.reject(new Error('no snapshot was requested')),
};
