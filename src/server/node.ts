/**
 * A running node. It connects the recovered state to the network, the application and monitoring, and leaves
 * the decisions to these components:
 *
 *     AgentSocket, Peers, ClusterComponents      messages from peers; whose votes count; membership
 *     ClientListener, Watches                    clients and readers of the log
 *     Driver                                     passes events to the core, and executes its effects
 *     Application, AppComponents                 the log's consumer; its upgrades, alarms and calls
 *     NodeSnapshots, NodeBackup, Monitor         snapshots, the continuous backup and status reports
 *
 * Most work starts with an event that `Driver` passes to the core. `#driverCallbacks` then notifies the other
 * components of the result, such as a new leader or commit index.
 *
 * `Agent` calls the steps of the lifecycle. The constructor creates the components, `open` binds the ports,
 * and `begin` starts to participate. An orderly shutdown has this order:
 *
 * 1. `Agent` stops a managed program, whose last writes and responses need a working node.
 * 2. `leave` transfers leadership or closes the application's version, while the node still votes.
 * 3. `failOpenRequests` sends an error for each pending request, and halts the driver and the timers.
 * 4. The `CleanupStack` releases the resources, in the reverse order of `recover` and `open`:
 *    - the monitor and the HTTP server;
 *    - the backup, whose last upload reads the journal and the snapshots;
 *    - the application, and then the snapshots, because its exit ends a save that is in progress;
 *    - the client port, the peers and the UDP socket;
 *    - the journal, and last the lock of the data directory.
 *
 * Done skips the first step, and a removal from the cluster skips the second. After a fatal error, only
 * `halt` and the cleanup run.
 *
 * Invariants:
 *
 * - No component calls another before `open`. They can therefore refer to each other in callbacks, whatever
 *   the order of their creation.
 * - Datagrams are dropped until `begin`, and a peer's message reaches the core only if `Peers` accepts it.
 * - After `halt`, the core receives no event, so a node whose disk has failed casts no further vote.
 */
import { target } from '../core/liveness/catchup.js';
import type { LearnerState } from '../core/state/learner-state.js';
import { formatAddress, nameOf, type Address } from '../core/types/address.js';
import { idOfAgent, type AgentIndex, type Entry } from '../core/types/ids.js';
import { addressAt, indexOf } from '../core/types/membership.js';
import { Driver, type DriverCallbacks } from '../driver/driver.js';
import { KeyEnabler } from '../driver/key-enabler.js';
import { LargeValueTransport } from '../driver/large-value-transport.js';
import { Watches } from '../driver/watches.js';
import { saveListenAddress } from '../journal/identity.js';
import { disk } from '../journal/storage.js';
import { hasAnswered, queryDigests, queryResponse } from '../net/agents/queries.js';
import { AgentSocket } from '../net/agents/agent-socket.js';
import type { ClientListener } from '../net/clients/client-listener.js';
import { AttachmentServer } from '../net/log/attachment-server.js';
import { Counters } from '../common/counters.js';
import { isLoopback } from '../net/common/hosts.js';
import { limitedLog } from '../common/logging.js';
import { NodeBackup } from './backup/node-backup.js';
import { successorSearchOf } from './backup/successor-process.js';
import { leave, type StopRequest } from './leave.js';
import { newClientPort } from './client-port.js';
import { logSource } from '../app/log-source.js';
import { clientServers, configuredAddress } from '../cluster/endpoint/listening.js';
import { afterTimeout, randomHex } from '../common/platform.js';
import { shareDescriptors } from '../options/descriptors.js';
import { limitSnapshotTransfers } from '../cluster/snapshots/snapshot-transfer-limit.js';
import { acceptsDone } from '../options/options.js';
import type { CleanupStack } from '../common/cleanup-stack.js';
import { openHttp } from './http/open.js';
import { NodeCredentials } from './http/requests/node-credentials.js';
import { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import { removalOf, type RemovedError } from '../cluster/members/commands.js';
import { pairText } from '../cluster/members/member-list.js';
import { mayStartFirstElection } from '../cluster/members/first-election.js';
import { Peers } from '../cluster/members/peers.js';
import { nextConfiguration } from '../cluster/members/plan.js';
import { nodePorts } from './node-ports.js';
import type { StatusSource, Recovered } from './recovery.js';
import { SNAPSHOT_LOG_BYTES } from '../cluster/snapshots/snapshot-scheduler.js';
import { demandAudit } from './monitoring/audit/demand.js';
import { nodeStatus, nodeConditions, type NodeSources } from './monitoring/node-status.js';
import type { AgentStatus, CatchUpStatus } from './monitoring/status.js';
import { stepDownText } from './monitoring/step-down-text.js';
import { Monitor } from './monitoring/monitor.js';
import { openTiebreakerStore } from '../cluster/tiebreaker/open-store.js';
import { backupCopyText } from '../cluster/tiebreaker/pair-status.js';
import { requireOtherLeader } from '../cluster/members/witness.js';
import { openBackupSync, type BackupSync } from '../cluster/tiebreaker/backup-sync.js';
import { missingApplication, whyNotReady } from './monitoring/conditions.js';
import type { BlockingCondition, Condition } from '../cluster/conditions/condition.js';
import { atEveryTick } from '../common/ticks.js';
import { AddressWatch } from '../cluster/endpoint/address-watch.js';
import { watchActivity } from '../process/activity.js';
import { FLUSHES_PER_TEST, PaceMonitor } from '../cluster/members/pace-monitor.js';
import { flushRepeatedly } from '../common/probe-file.js';
import { WorkWatch } from '../process/work-watch.js';
import { journalPath } from '../journal/segment.js';
import { FlushTimes } from '../cluster/members/flush-times.js';
import { AppComponents } from '../app/components.js';
import { ClusterComponents, type TiebreakerParts } from '../cluster/components.js';
import { damageOf, fingerprintOf } from '../snapshots/fingerprint/fingerprint.js';
import { SYSTEM_TIME } from '../common/time.js';

/** The period of the work on the data directory that must not depend on commits. */
const MAINTENANCE_MS = 1_000;

/** Notifications from a node to its `Agent`. */
export interface NodeCallbacks {
  /** `address` is undefined if no leader is known. */
  onLeader(address: string | undefined): void;
  onCommitted(committed: Entry): void;
  /** An authorized sender has sent Done. */
  onDone(client: string): void;
  /** This node was removed from the cluster and must stop. */
  onRemoved(error: RemovedError): void;
  /** A disk failure or an internal error occurred. No message, vote or response may be sent from here on. */
  onFatal(error: Error): void;
}

export class Node implements StatusSource {
  readonly #recovered: Recovered;
  readonly #callbacks: NodeCallbacks;
  readonly #refused = new Counters<string>();
  readonly #socket: AgentSocket;
  readonly #attachment_server = new AttachmentServer(
    (name) => this.#recovered.snapshots.attachments.pieces(name),
    () => this.#recovered.clock.now_ms(),
  );
  #has_started = false;
  readonly #pace: PaceMonitor;
  readonly #peers: Peers;
  readonly #monitor: Monitor;
  readonly #driver: Driver;
  readonly #watches: Watches;
  readonly #large_values: LargeValueTransport;
  readonly #key_enabler: KeyEnabler;
  readonly #cluster: ClusterComponents;
  readonly #app: AppComponents;
  readonly #backup: NodeBackup;
  readonly #backup_sync: BackupSync | undefined;
  /** The state that members exchange about a managed program. */
  readonly replication: ReplicationPeers;
  readonly #listener: ClientListener;
  readonly #address_watch: AddressWatch;
  #stopMaintenance: (() => void) | undefined;
  #status_sources: NodeSources | undefined;

  /** Creates all components. None of them calls another before `open`. */
  constructor(recovered: Recovered, callbacks: NodeCallbacks) {
    const { security, flushes } = recovered;
    this.#recovered = recovered;
    this.#callbacks = callbacks;
    this.#socket = this.#newSocket();
    this.#pace = this.#newPaceMonitor();
    this.#peers = this.#newPeers();
    this.#monitor = this.#newMonitor();
    this.#backup = this.#newBackup();
    this.#backup_sync = openBackupSync(recovered, this.#backup, {
      peerState: (peer) => this.#peers.peerState(peer),
    });
    this.#driver = this.#newDriver();
    this.#watches = this.#newWatches();
    this.#large_values = this.#newLargeValues();
    this.#key_enabler = this.#newKeyEnabler();
    this.#cluster = this.#newClusterComponents();
    this.#app = this.#newAppComponents();
    this.replication = this.#newReplicationPeers();
    this.#listener = this.#newListener();
    this.#address_watch = this.#newAddressWatch();
    security.attach(
      () => this.#peers.routes,
      () => this.#listener.recheck(),
    );
    flushes.watch(this.#monitor.stopwatch);
    flushes.watch(this.#driver);
    flushes.watch(recovered.snapshots);
  }

  get address(): Address {
    return this.#recovered.address;
  }

  get status(): AgentStatus {
    return nodeStatus(this.#recovered.state, this.#sources);
  }

  get catch_up(): CatchUpStatus {
    const { state, snapshots, application } = this.#recovered;
    const entries = { chosen: state.learner.committed, known_chosen_elsewhere: target(state) };
    return {
      snapshots: snapshots.status,
      entries,
      app: application.summary,
      kept: this.replication.copy_status,
      rollout: this.#app.versions.rollout,
    };
  }

  /** After the node has stopped: the error if the backup lacks entries that it was to upload. */
  get backup_error(): Error | undefined {
    return this.#backup.incomplete;
  }

  get learner(): LearnerState {
    return this.#recovered.state.learner;
  }

  get #conditions(): BlockingCondition[] {
    return nodeConditions(this.#recovered.state, this.#sources);
  }

  get #not_ready(): Condition | undefined {
    return whyNotReady(this.#conditions, this.replication.status);
  }

  get #sources(): NodeSources {
    this.#status_sources ??= {
      ...this.#recovered,
      peers: this.#peers,
      comparison: this.#app.comparison,
      audits: this.#app.audits,
      versions: this.#app.versions,
      monitor: this.#monitor,
      list: () => this.#cluster.members.list(),
      listener: this.#listener,
      watches: this.#watches,
      replication: this.replication,
      due: this.#app.scheduler,
      calls: this.#app.scheduler.calls,
      backup: this.#backup,
      backup_sync: this.#backup_sync,
      refused: this.#refused,
    };
    return this.#status_sources;
  }

  /** Binds the ports and attaches the application to the log. Registers every resource with `cleanup`. */
  async open(cleanup: CleanupStack): Promise<void> {
    const { options, log, state, snapshots, security, flight_recorder } = this.#recovered;
    requireOtherLeader(state);
    cleanup.add(() => this.#cluster.tiebreaker?.stop());
    await this.#cluster.tiebreaker?.open();
    cleanup.add(() => this.#socket.close());
    await this.#socket.bind();
    cleanup.add(() => this.#peers.stop());
    cleanup.add(() => this.#listener.close());
    cleanup.add(() => snapshots.stop());
    cleanup.add(() => this.#app.stop());
    await this.#backup.open();
    cleanup.add(() => this.#backup_sync?.stop());
    cleanup.add(() => this.#backup.stop());
    await this.#attachApplication();
    const { http_connections: max_connections, warning } = shareDescriptors(options);
    if (warning !== undefined) log('warn', 'few-descriptors', warning);
    await this.#listener.listen();
    this.#cluster.members.reserveSlots();
    if (options.listen !== undefined) await saveListenAddress(disk, options.data_dir, options.listen);
    const http = await openHttp({
      options,
      state,
      security,
      max_connections,
      log,
      monitor: this.#monitor,
      status: () => this.status,
      whyNotReady: () => this.#not_ready,
      listener: this.#listener,
      routes: flight_recorder.routes,
    });
    cleanup.add(() => http?.close());
    cleanup.add(() => this.#monitor.stop());
  }

  /** Connects the application to the log and to snapshots. */
  async #attachApplication(): Promise<void> {
    const { options, state, journal, application, snapshots, security } = this.#recovered;
    await snapshots.attach({
      state,
      here: security.here,
      journal,
      driver: this.#driver,
      app: application,
      needed: () => this.#backup.needed,
      fileBytes: () => this.replication.file_bytes,
      log_bytes: options.snapshot_log_bytes ?? SNAPSHOT_LOG_BYTES,
      allKnow: (format) => this.#peers.whyNotAll(format) === undefined,
      newestOf: (member) => this.#peers.peerState(member).saved,
    });
    this.#app.attach(limitSnapshotTransfers((...wanted) => snapshots.openForPeer(...wanted)));
  }

  /** Starts participating in the cluster. */
  begin(): void {
    this.#has_started = true;
    this.#peers.start();
    this.#driver.dispatch({ type: 'start' });
    this.#app.start();
    void this.#recovered.snapshots.attachments.verify();
    this.#backup.start();
    this.#monitor.start();
    this.#cluster.tiebreaker?.start();
    this.#stopMaintenance = atEveryTick(MAINTENANCE_MS, () => this.#maintain());
  }

  #maintain(): void {
    const { journal, snapshots } = this.#recovered;
    void journal.checkPath();
    void this.#address_watch.poll();
    void snapshots.maintain();
    this.#backup.flushBefore(snapshots.newest);
  }

  /** See `Versions.closes`. */
  get closes(): boolean {
    return this.#app.versions.closes;
  }

  /** See `leave`. `hasEnded` reports whether the node has failed in the meantime. */
  leave(request: StopRequest, hasEnded: () => boolean): Promise<void> {
    const { state, application, programs } = this.#recovered;
    const parts = {
      versions: this.#app.versions,
      backup: this.#backup,
      tiebreaker: this.#cluster.tiebreaker,
    };
    return leave({ state, application, hasEnded, makes_calls: programs.size > 0, ...parts }, request);
  }

  /** Cancels all waits for membership changes. */
  endChanges(): void {
    this.#cluster.members.stop();
  }

  /** Fails all pending client requests, then halts. */
  failOpenRequests(): void {
    this.#backup.beforeStop();
    this.#watches.stop();
    this.#driver.failOpenRequests();
    this.halt();
    this.#large_values.stop();
    this.#key_enabler.stop();
  }

  /** Stops processing events and sending messages. */
  halt(): void {
    this.#stopMaintenance?.();
    this.#cluster.tiebreaker?.stop();
    this.#app.scheduler.stop();
    this.#driver.stop();
  }

  /** Saves the flight recording synchronously. */
  record(why: string): void {
    this.#recovered.flight_recorder.save(why);
  }

  #newSocket(): AgentSocket {
    const { state, identity, security, clock, log } = this.#recovered;
    return new AgentSocket({
      self: state.config.self,
      agents: identity.agents,
      address: security.here,
      trust: security.trust,
      onMessage: (from, message) => {
        if (this.#peers.accepts(from, message)) this.#driver.receive(from, message);
        else this.#refused.count('peer-refused');
      },
      onGreeting: (from, greeting) => {
        this.#peers.greeted(from, greeting);
        this.#cluster.onGreeting(from);
        if (this.#peers.refusal(from) === undefined) this.#backup.greeted(from, greeting);
        this.#backup_sync?.poll();
        this.#app.onGreeting(from, greeting);
        this.replication.onReport(from, greeting.keeps);
        if (mayStartFirstElection(state, (peer) => this.#peers.isConnected(peer))) this.#driver.campaignNow();
      },
      onUnknownSender: (from, greeting) => this.#peers.onUnknownGreeting(from, greeting),
      onUnknownSource: (from, greeting) => this.#peers.onWrongSource(from, greeting),
      onDone: (from) => this.#onPeerDone(from),
      isReady: () => this.#has_started,
      onDropped: (code) => this.#refused.count(code),
      batch: (handle) => this.#driver.batch(handle),
      log,
      now_ms: clock.now_ms,
    });
  }

  #newPaceMonitor(): PaceMonitor {
    const { options, state, clock, flushes } = this.#recovered;
    const pace = new PaceMonitor({
      leader_timeout_ms: state.config.leader_timeout_ms,
      test: (directory) => flushRepeatedly(directory, FLUSHES_PER_TEST),
      work: new WorkWatch(),
      now_ms: clock.now_ms,
    });
    const directory = journalPath(options.data_dir);
    flushes.watch({ writing: () => pace.onFlushStart(directory), durable: () => pace.onFlushEnd(directory) });
    return pace;
  }

  #newPeers(): Peers {
    const { options, identity, state, journal, began, notes, security, clock, log, application } =
      this.#recovered;
    const flush_times = new FlushTimes(clock.now_ms);
    this.#recovered.flushes.watch(flush_times);
    return new Peers({
      identity,
      state,
      journal,
      began,
      notes,
      clock,
      log,
      directory: options.data_dir,
      pace: this.#pace,
      flush_times,
      socket: this.#socket,
      here: security.here,
      trust: security.trust,
      lookup: options.lookup,
      onMoved: () => this.#cluster.members.reserveSlots(),
      conditions: () => this.#conditions,
      ineligible: () => this.#cluster.members.handover.ineligible,
      appCondition: () =>
        application.divergence_condition ??
        missingApplication(state, application.summary, (peer) => this.#peers.peerState(peer)),
      application: () => ({
        keeps: this.replication.own,
        ...this.#app.report,
        ...this.#backup.greeting,
        ...(state.config.is_witness === true && { witness: true }),
        ...(this.#cluster.tiebreaker && { tiebreaker: this.#cluster.tiebreaker.report }),
      }),
      probeTunnel: (peer, onSuccess) => this.replication.probeTunnel(peer, onSuccess),
      proxyWait_ms: () => this.replication.proxy_wait_ms,
      takeClientTransfer_ms: () => this.#listener.takeLongestTransfer_ms(),
      whyNoFailover: () => pairText(this.#cluster.tiebreaker?.status, 'waiting'),
      onBlocked: (not_ready) => this.#driver.dispatch({ type: 'not-ready', not_ready }),
      onOlder: (members) => this.#driver.dispatch({ type: 'older', members }),
      onOutdated: (peer, committed) => this.#driver.dispatch({ type: 'outdated', peer, committed }),
      onForgotten: (other) => this.#callbacks.onRemoved(removalOf(state, identity, options, other)),
    });
  }

  #newAddressWatch(): AddressWatch {
    const { options, identity, state, address, clock, log } = this.#recovered;
    return new AddressWatch({
      configured: configuredAddress(identity, options.listen),
      bound: address,
      isIsolated: () => {
        const peers = state.learner.membership.members
          .map(indexOf)
          .filter((one) => one !== state.config.self);
        return peers.length > 0 && !peers.some((peer) => this.#peers.peerState(peer).is_present);
      },
      onMoved: (error) => this.#callbacks.onFatal(error),
      lookup: options.lookup,
      now_ms: clock.now_ms,
      log,
    });
  }

  #newBackup(): NodeBackup {
    const { state, journal, clock } = this.#recovered;
    return new NodeBackup({
      ...this.#recovered,
      entries: logSource(state, journal),
      dispatch: (event) => this.#driver.dispatch(event),
      time_ms: () => this.#app.scheduler.time.clock.agreed_ms ?? Date.now(),
      now_ms: clock.now_ms,
    });
  }

  #newMonitor(): Monitor {
    const { options, state, security, clock, application } = this.#recovered;
    return new Monitor({
      application,
      data_dir: options.data_dir,
      settings: options,
      now_ms: clock.now_ms,
      state,
      status: () => this.status,
      whyNotReady: () => this.#not_ready,
      here: security.here,
      peers: this.#peers,
      list: () => this.#cluster.members.list(),
      kept: () => this.replication.report,
      alarmDelay: () => this.#app.scheduler.due.delay,
    });
  }

  #newDriver(): Driver {
    const { options, state, journal, snapshots, security, clock, flight_recorder, log } = this.#recovered;
    const recorder = flight_recorder.attach(state, clock.now_ms);
    return new Driver({
      state,
      journal,
      transfer: snapshots.transfer,
      attachments: snapshots.attachments,
      downloadingSince_ms: () => this.#attachment_server.downloading_since_ms,
      hasRoomFor: (purpose) => snapshots.hasRoomFor(purpose),
      consumer: this.#recovered.application.consumer,
      ports: nodePorts({ state, here: security.here, clock, socket: this.#socket, peers: this.#peers }),
      watch: this.#monitor.stopwatch,
      replies: this.#backup_sync,
      read_guard: {
        mayRequest: (leader) => this.#app.read_guard.mayRequest(leader),
        mayReuse: () => this.#app.read_guard.mayReuse(),
      },
      ahead: (message) => this.#backup.ahead(message, this.#app.scheduler.time.ahead(message)),
      step: recorder && ((event) => recorder.step(event)),
      log,
      limited_log: limitedLog(log, clock.now_ms),
      log_debug: options.log_debug ?? false,
      callbacks: this.#driverCallbacks(),
    });
  }

  #driverCallbacks(): DriverCallbacks {
    const { options, identity, state, application, snapshots, log } = this.#recovered;
    return {
      onTermStart: () => {
        this.#app.lead();
        this.#cluster.lead();
      },
      onStepDown: (reason) => {
        const level =
          this.#cluster.members.handover.is_in_progress || application.is_standby ? 'info' : 'warn';
        log(level, 'abdicated', `stepped down as leader: ${stepDownText(reason)}`);
        this.#monitor.steppedDown(reason);
        this.#app.follow();
      },
      onFollow: (leader) => this.#onFollow(leader),
      onFinished: () => this.#app.versions.finished(),
      onHandedOver: (leader) => this.#cluster.members.handover.over(leader),
      onMembers: () => this.#cluster.onMembers(),
      onRemoved: () => this.#callbacks.onRemoved(removalOf(state, identity, options)),
      onCommitted: (committed) => {
        this.#app.wake();
        this.#backup.committed();
        this.#backup_sync?.poll();
        snapshots.poll();
        this.#callbacks.onCommitted(committed);
      },
      onOpenTransport: () => this.#large_values.open(),
      onEnableKeys: () => this.#key_enabler.enable(),
      onInstalled: () => application.reload(),
      onRead: (index, reads) => application.read(index, reads),
      onHandled: () => {
        this.#watches.poll();
        this.#app.handled();
        this.#listener.wake();
      },
      onFatal: (error) => this.#fail(error),
      onNote: (code) => this.#refused.count(code),
    };
  }

  #newWatches(): Watches {
    const { options, state, application, clock } = this.#recovered;
    return new Watches({
      max_connections: shareDescriptors(options).listener.max_connections,
      usesTime: () => application.wants_time === true,
      state,
      clock,
      after: afterTimeout,
      driver: this.#driver,
      replies: this.#backup_sync,
      submit: (index, reads) => application.read(index, reads),
      onNote: (code) => this.#refused.count(code),
    });
  }

  #newLargeValues(): LargeValueTransport {
    const { state } = this.#recovered;
    return new LargeValueTransport({
      state,
      whyNotAll: (format) => this.#peers.whyNotAll(format),
      reaches: (peer) => this.#socket.reaches(peer),
      newConfiguration: () => nextConfiguration(state.learner, randomHex),
      dispatch: (event) => this.#driver.dispatch(event),
      after: afterTimeout,
    });
  }

  #newKeyEnabler(): KeyEnabler {
    const { state, application } = this.#recovered;
    return new KeyEnabler({
      state,
      has_attachments: application.consumer.has_attachments,
      whyNotAll: (format) => this.#peers.whyNotAll(format),
      newConfiguration: () => nextConfiguration(state.learner, randomHex),
      dispatch: (event) => this.#driver.dispatch(event),
      after: afterTimeout,
    });
  }

  #newClusterComponents(): ClusterComponents {
    const { identity, state, log } = this.#recovered;
    return new ClusterComponents({
      state,
      log,
      randomHex,
      time: SYSTEM_TIME,
      journal: identity.journal,
      peers: this.#peers,
      driver: this.#driver,
      app: () => this.#app,
      tiebreaker: this.#tiebreakerParts(),
      reserve: (hosts, slots) => this.#listener.reserve(hosts, slots),
      notifyClients: () => {
        this.#driver.notifyMembers();
        this.#watches.notifyMembers();
      },
      conditions: () => this.#conditions,
    });
  }

  #tiebreakerParts(): TiebreakerParts | undefined {
    const { options } = this.#recovered;
    if (options.tiebreaker === undefined) return undefined;
    return {
      store: openTiebreakerStore(options.tiebreaker, options.backup?.url),
      readmit_ms: options.readmit_ms,
      isProgramFailing: () => this.replication.own?.is_failing === true,
      isSlow: () => this.#pace.is_in_doubt,
      sharedFlush_ms: () => this.#peers.flush_ms(1),
      isRetained: (member) => this.replication.isRetained(member),
      backup: () => backupCopyText(this.#backup.status, this.#backup.is_sync),
      syncProblem: () => this.#backup.sync_problem,
      findSuccessor: successorSearchOf(this.#recovered),
    };
  }

  #newAppComponents(): AppComponents {
    const { members, hasTiebreaker } = this.#cluster;
    const neighbours = {
      driver: this.#driver,
      peers: this.#peers,
      handover: members.handover,
      hasTiebreaker,
    };
    return new AppComponents(this.#recovered, neighbours, {
      time: SYSTEM_TIME,
      randomHex,
      here: this.#recovered.security.here,
      queries: { queryDigests, queryResponse, hasAnswered },
      inspector: { fingerprintOf, damageOf },
      runCall: undefined,
      // The application writes a snapshot, and this process verifies and flushes it.
      watchProgress: () => watchActivity(process.pid),
    });
  }

  #newReplicationPeers(): ReplicationPeers {
    const { options, identity, state, security, clock } = this.#recovered;
    const { guard } = security;
    const pass =
      guard &&
      new NodeCredentials(options.data_dir, idOfAgent(state.config.self), 'operate', () => guard.keyring);
    return new ReplicationPeers({
      state,
      driver: this.#driver,
      peers: this.#peers,
      handover: this.#cluster.members.handover,
      attachments: this.#recovered.snapshots.attachments,
      awaits_voter: options.awaits_voter === true,
      journal: identity.journal,
      applied: () => {
        const { summary } = this.#recovered.application;
        return 'next' in summary ? summary.next : null;
      },
      conditions: () => this.#conditions,
      servers: () => clientServers(this.#listener.address, state),
      credentials: async () => (await pass?.path()) ?? '',
      here: security.here,
      flush_timer: this.#pace,
      onRuns: (moved) => this.#monitor.programRuns(moved),
      now_ms: clock.now_ms,
    });
  }

  #newListener(): ClientListener {
    const { options, identity, state, application, record: sent_responses, security, log } = this.#recovered;
    return newClientPort({
      options,
      state,
      application,
      sent_responses,
      security,
      log,
      driver: this.#driver,
      watches: this.#watches,
      attachments: this.#attachment_server,
      members: this.#cluster.members,
      decisions: {
        audit: () => demandAudit(this.#sources),
        rewrite: (entry) => this.#app.rewrite(entry),
        accept: (version) => this.#app.versions.accept(version),
        skip: (entry, accepts_loss) => this.#app.skips.skip(entry, accepts_loss),
      },
      peers: this.#peers,
      socket: this.#socket,
      replication: this.replication,
      before: identity.before,
      founders: identity.founders,
      nonce: identity.nonce,
      limits: shareDescriptors(options).listener,
      self: nameOf(identity.agents, state.config.self),
      refused: this.#refused,
      whyFull: () => this.#app.scheduler.why_full,
      report: () => this.#monitor.report,
      onDone: (client) => this.#callbacks.onDone(client),
    });
  }

  #onFollow(leader: AgentIndex | undefined): void {
    const { state, log } = this.#recovered;
    const address = leader === undefined ? undefined : addressAt(state.learner.membership, leader);
    const name = address && formatAddress(address);
    const is_self = leader === state.config.self;
    this.#monitor.follow(leader);
    this.replication.onLeader();
    this.#app.versions.onLeader();
    if (!is_self) {
      log('info', 'follow', name === undefined ? 'no leader is known' : `following leader ${name}`);
    }
    this.#callbacks.onLeader(name);
  }

  /** Only peers can send Done over UDP. The same authorization rule applies as over TCP. */
  #onPeerDone(from: AgentIndex): void {
    const { state, options } = this.#recovered;
    const peer = addressAt(state.learner.membership, from);
    if (peer !== undefined && acceptsDone({ is_local: isLoopback(peer) }, options)) {
      this.#callbacks.onDone(formatAddress(peer));
    }
  }

  #fail(error: Error): void {
    this.#recovered.flight_recorder.failed(error);
    this.#callbacks.onFatal(error);
  }
}
