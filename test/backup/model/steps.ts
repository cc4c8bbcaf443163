import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { ATTACHMENTS_FORMAT } from '../../../src/core/types/configuration.js';
import { entry as entryOf, memberId } from '../../../src/core/types/ids.js';
import { identityPath } from '../../../src/journal/segment.js';
import { VERIFICATION_DIRECTORY } from '../../../src/server/backup/protocol.js';
import { Violation } from '../../support/violation.js';
import { atFlags } from './checker.js';
import { Cluster, type Machine, type Replica } from './cluster.js';
import { saveSnapshot, type Write } from './data-directory.js';
import { HEARTBEAT_MS } from './node.js';
import { Process } from './scheduler.js';
import type { Subject } from './subject.js';
import { HOUR_MS, type World } from './world.js';

/** The last exceeds the day within which a restore takes two timelines for concurrent. */
const CLOCK_ERRORS_MS = [10 * 60_000, 2 * HOUR_MS, 26 * HOUR_MS];
/** Up to: no upload, the upload of one voter, that of several, and a maintenance run. */
const PAUSES_MS = [0, 300, 1_500, 1_500, 12_000, 12_000, 65_000];
const MAINTENANCE_MS = 65_000;
/** Longer than the uploader's longest delay after a failure, plus the deadline of a lost request. */
const UPLOAD_LIMIT_MS = 300_000;
/** A day for each of the snapshot, its verification, the retention period and its margin, and one to spare. */
const RETENTION_DAYS = 5;
/** The cluster time needs twice the error of a clock to return to the true time. */
const CLOCK_RECOVERY_DAYS = 3;
const MAX_MEMBERS = 3;

export interface Step {
  readonly name: string;
  readonly weight: number;
  /** Set if the step makes demands that hold only while the store works. */
  readonly needs_calm?: true;
  precondition(world: World): boolean;
  run(world: World, options: StepOptions): Promise<void>;
}

export interface StepOptions {
  /** The probability that a new machine has a wrong clock. With 0, all clocks are always correct. */
  readonly wrong_clock_rate: number;
}

const isRunning = ({ cluster, nodes }: World): boolean => nodes.length === cluster?.replicas.length;
const isBackedUp = (world: World): boolean => isRunning(world) && world.cluster!.origin !== 'unrelated';
const pickSignal = ({ random }: World): 'SIGTERM' | 'SIGKILL' => random.pick(['SIGTERM', 'SIGKILL'] as const);

function pickClockError({ random }: World, rate: number): number {
  return random.chance(rate) ? random.pick(CLOCK_ERRORS_MS) * random.pick([1, -1]) : 0;
}

async function writeSome(world: World): Promise<void> {
  for (let count = world.random.pick([0, 1, 1, 2, 3, 8]); count > 0; count--) await world.write();
  await world.run(world.random.pick(PAUSES_MS));
}

/** Makes a write and waits until the leader reports its upload. */
export async function writeAndUpload(world: World): Promise<Write> {
  const write = (await world.write())!;
  const { leader } = world.cluster!;
  if (await world.run(UPLOAD_LIMIT_MS, () => leader!.backup.uploaded > write.entry)) return write;
  const problems = leader!.backup.status!.problems.map(({ text }) => text).join(' ');
  throw new Violation('progress', `${write.value} is not uploaded although the store works. ${problems}`);
}

/** Destroys the cluster with its disks. Returns a new machine, possibly at one of its addresses. */
async function loseCluster(world: World, wrong_clock_rate: number): Promise<Machine> {
  const { random, cluster } = world;
  await world.stop(world.nodes, pickSignal(world));
  if (cluster !== undefined) world.trace(`${cluster.name} loses all disks`);
  world.cluster = undefined;
  await world.checker.checkLatest();
  const address = cluster && random.chance(0.5) ? random.pick(cluster.replicas).machine.address : undefined;
  return world.newMachine(pickClockError(world, wrong_clock_rate), address);
}

/** Does what a refusal of `--restore-if-empty` asks of the operator. Returns false for any other error. */
async function followRemedy(world: World, machine: Machine, { message }: Error): Promise<boolean> {
  if (!message.startsWith('--restore-if-empty:')) return false;
  if (message.includes('run "paxosd restore"')) {
    await restoreLatest(world, machine, false);
    return true;
  }
  if (world.checker.has_backup || !message.includes('run "paxosd init"')) return false;
  await world.initialise(machine);
  await world.adopt('first', [machine]);
  await world.start();
  return true;
}

/** Restores the latest state and starts it. Returns false if a fault or the lack of a backup prevents that. */
async function restoreLatest(world: World, machine: Machine, is_automatic: boolean): Promise<boolean> {
  const { checker, bucket } = world;
  const flags = checker.latest_flags;
  const result = is_automatic
    ? ((await world.prepare(machine, { restoreIfEmpty: true })) ?? (await world.read(machine)))
    : await world.restore(machine, flags);
  if (result instanceof Error) {
    if (await followRemedy(world, machine, result)) return world.cluster !== undefined;
    if (!is_automatic) world.trace(`the restore fails: ${result.message}`);
    if (bucket.fault_rate > 0 || checker.has_rival || !(checker.has_backup || is_automatic)) return false;
    // Nothing was reported as uploaded, and an automatic start must not choose a part of the data.
    if (!checker.has_backup && result.message.includes('the first upload has not finished')) return false;
    throw new Violation('restorable', `a restore fails although the store works: ${result.message}`);
  }
  const is_new = result.identity.joined === undefined;
  if (is_new && checker.has_backup) {
    throw new Violation(
      'no-replacement',
      '--restore-if-empty creates an empty cluster although there is a backup',
    );
  }
  if (!is_new) checker.requireLatest(result);
  await world.adopt(is_new ? 'first' : flags.length > 0 ? 'rewound' : 'restored', [machine]);
  await (is_automatic ? world.startPrepared(world.cluster!.replicas[0]!) : world.start());
  return true;
}

const write: Step = { name: 'write', weight: 6, precondition: isRunning, run: writeSome };

/** From then on, half of the writes are attachments. */
const raiseFormat: Step = {
  name: 'raise-format',
  weight: 8,
  precondition: (world) => isRunning(world) && world.cluster!.format < ATTACHMENTS_FORMAT,
  async run(world) {
    await world.leader();
    world.cluster!.raiseFormat(ATTACHMENTS_FORMAT);
    await writeSome(world);
  },
};

/** Lets hours pass, after which the uploader merges segments, and may verify and expire the backup. */
const idle: Step = {
  name: 'idle',
  weight: 2,
  precondition: isRunning,
  async run(world) {
    world.scheduler.skip(world.random.pick([0.1, 2, 25, 50]) * HOUR_MS);
    await world.write();
    await world.run(MAINTENANCE_MS);
  },
};

async function compactAll(world: World, is_disk_full: boolean): Promise<void> {
  for (const node of world.nodes) {
    await world.must(node.process, () => node.saveSnapshot());
    node.compact(is_disk_full);
  }
}

const compact: Step = {
  name: 'compact',
  weight: 2,
  precondition: isRunning,
  async run(world) {
    const is_disk_full = world.random.chance(0.3);
    if (is_disk_full) world.trace('the disks are full, so the log is not retained for the backup');
    await world.write();
    await world.write();
    await compactAll(world, is_disk_full);
    await writeSome(world);
  },
};

const restart: Step = {
  name: 'restart',
  weight: 3,
  precondition: ({ cluster }) => cluster !== undefined,
  async run(world) {
    const { random, cluster, nodes } = world;
    const is_all = !isRunning(world) || random.chance(0.5);
    await world.stop(is_all ? nodes : [(await world.leader())!], pickSignal(world));
    if (!is_all) await writeSome(world);
    else if (!cluster!.has_key && random.chance(0.3)) {
      world.trace('the cluster gets a key');
      cluster!.has_key = true;
    }
    await world.start();
    await writeSome(world);
  },
};

/** The former leader continues to upload while its successor does. */
const isolateLeader: Step = {
  name: 'isolate-leader',
  weight: 4,
  precondition: (world) => isRunning(world) && world.nodes.length === MAX_MEMBERS,
  async run(world) {
    await world.write();
    const leader = world.cluster!.leader!;
    world.trace(`${leader.process.name} is isolated from its peers`);
    leader.is_isolated = true;
    await writeSome(world);
    leader.is_isolated = false;
    await world.run(HEARTBEAT_MS);
  },
};

const addMember: Step = {
  name: 'add-member',
  weight: 2,
  precondition: (world) => isRunning(world) && world.nodes.length < MAX_MEMBERS,
  async run(world, { wrong_clock_rate }) {
    const cluster = world.cluster!;
    const leader = (await world.leader())!;
    const machine = world.newMachine(pickClockError(world, wrong_clock_rate));
    if ((await world.prepare(machine)) !== undefined) return;
    const { members, next } = cluster.membership;
    const id = memberId(next);
    cluster.configure([...members, { id, address: machine.address, journal: '', role: 'voter' }]);
    const { agents, cluster: name, before = [] } = leader.replica.identity;
    const joined = { id, membership: cluster.membership };
    const options = { self: machine.address, agents, cluster: name, before, joined };
    const identity = { ...options, journal: '' };
    const replica: Replica = { id, machine, identity, first: entryOf(0), snapshots: [] };
    cluster.replicas.push(replica);
    // The new member receives a snapshot if the log is compacted.
    if (leader.replica.first > 0) replica.first = entryOf(cluster.log.length);
    await world.must(new Process(machine.name), async () => {
      await world.subject.initialise(machine.data_dir, options);
      const state = {
        entry: replica.first,
        membership: cluster.membership,
        configuration: cluster.configuration!,
        log_hashes: cluster.log_hashes,
      };
      if (replica.first > 0) {
        replica.snapshots.push(await saveSnapshot(world.subject, machine.data_dir, state, cluster.writes));
      }
    });
    await world.startPrepared(replica);
    await writeSome(world);
  },
};

const removeMember: Step = {
  name: 'remove-member',
  weight: 1,
  precondition: (world) => isRunning(world) && world.nodes.length > 1,
  async run(world) {
    const cluster = world.cluster!;
    await world.leader();
    const node = world.random.pick(world.nodes);
    cluster.configure(cluster.membership.members.filter(({ id }) => id !== node.replica.id));
    cluster.replicas = cluster.replicas.filter((replica) => replica !== node.replica);
    await world.stop([node], 'SIGKILL');
    await writeSome(world);
  },
};

/** Sets the clocks of one machine or of all, and usually corrects them after some writes. */
const stepClock: Step = {
  name: 'step-clock',
  weight: 2,
  precondition: isRunning,
  async run(world, { wrong_clock_rate }) {
    const all = world.cluster!.replicas.map(({ machine }) => machine);
    const machines = world.random.chance(0.5) ? all : [world.random.pick(all)];
    const errors_ms = [
      pickClockError(world, Math.ceil(wrong_clock_rate)),
      ...(world.random.chance(0.7) ? [0] : []),
    ];
    for (const error_ms of errors_ms) {
      for (const machine of machines) world.setClock(machine, error_ms);
      await world.run(4 * HEARTBEAT_MS);
      await writeSome(world);
    }
  },
};

function replaceCluster(name: string, is_automatic: boolean): Step {
  return {
    name,
    weight: 3,
    precondition: ({ checker }) => is_automatic || checker.has_backup,
    async run(world, { wrong_clock_rate }) {
      const machine = await loseCluster(world, wrong_clock_rate);
      if (await restoreLatest(world, machine, is_automatic)) await writeSome(world);
    },
  };
}

const restoreToTime: Step = {
  name: 'restore-at',
  weight: 2,
  precondition: ({ checker }) => checker.points.length > 0,
  async run(world, { wrong_clock_rate }) {
    const point = world.random.pick(world.checker.points.slice(-10));
    // The command refuses a time that is in the future on its own clock.
    const machine = await loseCluster(world, 0);
    const result = await world.restore(machine, atFlags(point));
    if (result instanceof Error) {
      world.trace(`the restore fails: ${result.message}`);
      return;
    }
    world.checker.requirePoint(point, result);
    world.setClock(machine, pickClockError(world, wrong_clock_rate));
    await world.adopt('rewound', [machine]);
    await world.start();
    await writeSome(world);
  },
};

/** Provisions an empty cluster with the same store, possibly at the addresses of an earlier one. */
const newCluster: Step = {
  name: 'new-cluster',
  weight: 1,
  precondition: () => true,
  async run(world, { wrong_clock_rate }) {
    const { random, checker } = world;
    await loseCluster(world, 0);
    const earlier = random.chance(0.5) ? checker.clusters.at(-1)?.replicas[0]?.identity.agents : undefined;
    const addresses = earlier ?? Array.from({ length: 1 + random.below(MAX_MEMBERS) }, () => undefined);
    const machines = addresses.map((address) =>
      world.newMachine(pickClockError(world, wrong_clock_rate), address),
    );
    const agents = machines.map(({ address }) => address);
    for (const { name, address: self, data_dir } of machines) {
      await world.must(new Process(name), () => world.subject.initialise(data_dir, { self, agents }));
    }
    // A late request could still complete a first upload.
    if (!checker.has_backup) await world.run(UPLOAD_LIMIT_MS, () => world.bucket.pending === 0);
    await checker.checkLatest();
    await world.adopt(checker.has_backup ? 'unrelated' : 'first', machines);
    await world.start();
    await writeSome(world);
  },
};

/** A single node returns to an earlier copy of its disk, which lacks a write of the backup. */
const rollBackDisk: Step = {
  name: 'roll-back-disk',
  weight: 0.5,
  needs_calm: true,
  precondition: (world) => isBackedUp(world) && world.nodes.length === 1,
  async run(world) {
    const { checker, directory } = world;
    const original = world.cluster!;
    const { machine, snapshots, ...replica } = original.replicas[0]!;
    const data_dir = join(directory, `copy-${checker.clusters.length}`);
    cpSync(machine.data_dir, data_dir, {
      recursive: true,
      filter: (path) => !path.endsWith(VERIFICATION_DIRECTORY),
    });
    const copy = new Cluster(`c${checker.clusters.length + 1}`, 'unrelated', original);
    copy.replicas = [{ ...replica, machine: { ...machine, data_dir }, snapshots: [...snapshots] }];
    await writeAndUpload(world);
    await world.stop(world.nodes, pickSignal(world));
    world.trace(
      `the disk of ${machine.name} is rolled back to entry ${copy.log.length}, as cluster ${copy.name}`,
    );
    checker.clusters.push((world.cluster = copy));
    checker.recordRival();
    const is_hidden = world.random.chance(0.5);
    if (is_hidden) world.bucket.fault_rate = 1;
    await world.start();
    if (is_hidden) await compactDuringOutage(world);
    await writeSome(world);
  },
};

/** Compacts the log beyond the end of the backup, before an uploader can compare the two. */
async function compactDuringOutage(world: World): Promise<void> {
  world.trace('the store is down and the disks are full');
  for (let count = 2 + world.random.below(3); count > 0; count--) await world.write();
  await world.run(HEARTBEAT_MS);
  await compactAll(world, true);
  world.bucket.fault_rate = 0;
}

/** A gap must not become a conflict, although no process that knew the end of the backup is left. */
const outage: Step = {
  name: 'outage',
  weight: 1,
  needs_calm: true,
  precondition: isBackedUp,
  async run(world) {
    await writeAndUpload(world);
    world.bucket.fault_rate = 1;
    await writeSome(world);
    await world.stop(world.nodes, pickSignal(world));
    await world.start();
    await compactDuringOutage(world);
    await writeAndUpload(world);
  },
};

/**
 * Members replace their logs with a snapshot, as they do to catch up, and one of them then leads. Another member
 * still has the log, so the backup must continue without a gap or a conflict.
 */
const installSnapshot: Step = {
  name: 'install-snapshot',
  weight: 8,
  needs_calm: true,
  precondition: (world) =>
    isBackedUp(world) && world.nodes.length === MAX_MEMBERS && !world.checker.has_rival,
  async run(world) {
    const { random } = world;
    const cluster = world.cluster!;
    await writeAndUpload(world);
    const leader = cluster.leader!;
    const { timeline } = leader.backup.status!;
    if (random.chance(0.7)) {
      world.trace(`${leader.process.name} uploads entries whose barrier it cannot log`);
      leader.drops_barriers = true;
      leader.leaveHashWindow();
      await writeAndUpload(world);
    }
    if (random.chance(0.5)) await world.write();
    await world.run(2 * HEARTBEAT_MS);
    await world.stop([leader], pickSignal(world));
    const followers = world.nodes;
    cluster.leader = followers[0]!;
    for (const node of followers.slice(0, random.pick([1, 2]))) {
      world.trace(`${node.process.name} installs a snapshot`);
      await world.must(node.process, () => node.saveSnapshot());
      node.compact(true);
    }
    await world.run(random.pick([0, 2_000, 20_000]));
    await world.start();
    const { value } = await writeAndUpload(world);
    if (cluster.leader.backup.status!.timeline !== timeline) {
      throw new Violation('unbroken', `${value} starts a new timeline, although a member has the whole log`);
    }
  },
};

/** A member loses its disk and restarts with `--restore-if-empty` while the others run. */
const loseOneDisk: Step = {
  name: 'lose-one-disk',
  weight: 2,
  needs_calm: true,
  precondition: (world) => isBackedUp(world) && world.nodes.length > 1,
  async run(world) {
    // The command can contact only the members that the backup names.
    await writeAndUpload(world);
    const node = world.random.pick(world.nodes);
    await world.stop([node], 'SIGKILL');
    const { address } = node.replica.machine;
    const machine = world.newMachine(0, world.random.chance(0.7) ? address : undefined);
    await world.prepare(machine, { restoreIfEmpty: true });
    if (existsSync(identityPath(machine.data_dir))) {
      throw new Violation(
        'no-second-cluster',
        `--restore-if-empty creates a second cluster while ${world.cluster!.name} runs`,
      );
    }
    await world.start();
  },
};

/** After a restore, the first write must not wait for an upload of the earlier data. */
const measureRestore: Step = {
  name: 'count-puts',
  weight: 1,
  needs_calm: true,
  precondition: ({ checker }) => checker.has_backup && !checker.has_rival,
  async run(world, { wrong_clock_rate }) {
    const machine = await loseCluster(world, wrong_clock_rate);
    const start = world.stored.length;
    const known = new Set(world.bucket.objects.keys());
    if (!(await restoreLatest(world, machine, world.random.chance(0.5)))) return;
    const { value } = await writeAndUpload(world);
    // The description of a timeline of release 0.4.0 is rewritten once.
    const puts = world.stored
      .slice(start)
      .filter((key) => !/^write-test\/|\/attachments\//.test(key) && !known.has(key));
    if (puts.length > 1 && !world.checker.has_rival) {
      throw new Violation('one-put', `${value}, the first write after a restore, costs ${puts.length} PUTs`);
    }
  },
};

/** Runs for longer than the retention period, usually on a new machine each day. */
const outliveRetention: Step = {
  name: 'outlive-retention',
  weight: 0.5,
  needs_calm: true,
  precondition: (world) => isBackedUp(world) && !world.checker.has_rival,
  async run(world) {
    const { random, checker, scheduler, bucket } = world;
    const { value, entry } = await writeAndUpload(world);
    const { timeline } = world.cluster!.leader!.backup.status!;
    const replacement_rate = random.pick([0, 0.5, 1, 1]);
    const days = RETENTION_DAYS + (checker.has_wrong_clock ? CLOCK_RECOVERY_DAYS : 0);
    for (let day = 0; day < days; day++) {
      scheduler.skip(25 * HOUR_MS);
      if (
        random.chance(replacement_rate) &&
        !(await restoreLatest(world, await loseCluster(world, 0), true))
      ) {
        return;
      }
      await writeAndUpload(world);
      await world.run(MAINTENANCE_MS);
    }
    const isOld = (key: string): boolean =>
      [`${timeline}/log/`, `${timeline}/attachments/`].some(
        (prefix) => key.startsWith(prefix) && parseInt(key.slice(prefix.length)) <= entry,
      );
    const old = [...bucket.objects.keys()].find(isOld);
    // A late upload of a lost cluster causes a conflict, whose timelines must not be deleted.
    if (old !== undefined && !checker.has_rival) {
      throw new Violation('retention', `${days} days after ${value}, the store still has ${old}`);
    }
  },
};

/** Writes a backup with an earlier release, under conditions that it handles, and upgrades the nodes in turn. */
export function upgradeFrom(release: Subject): Step {
  return {
    name: 'upgrade',
    weight: 0,
    needs_calm: true,
    precondition: () => true,
    async run(world) {
      const { subject, random } = world;
      world.subject = release;
      for (let count = 1 + random.below(3); count > 0; count--) {
        await restoreLatest(world, await loseCluster(world, 0), true);
        await writeAndUpload(world);
        for (const step of [idle, addMember, compact, write]) {
          if (random.chance(0.4)) await step.run(world, { wrong_clock_rate: 0 });
        }
        await writeAndUpload(world);
        world.confirmPoints();
      }
      world.subject = subject;
      world.trace('paxosd is upgraded');
      if (random.chance(0.3)) await loseCluster(world, 0);
      for (const node of world.nodes) {
        await world.stop([node], 'SIGTERM');
        await world.start();
        await writeSome(world);
      }
      // The segments of an earlier release have no log hash, so a gap directly after them is a conflict.
      if (isRunning(world)) await writeAndUpload(world);
    },
  };
}

export const STEPS: readonly Step[] = [
  write,
  raiseFormat,
  idle,
  compact,
  restart,
  isolateLeader,
  addMember,
  removeMember,
  stepClock,
  replaceCluster('restore', false),
  replaceCluster('restore-if-empty', true),
  restoreToTime,
  newCluster,
  rollBackDisk,
  outage,
  loseOneDisk,
  measureRestore,
  outliveRetention,
  installSnapshot,
];
