/** The procedures of docs/guides/backup.md, and docs/guides/operate.md, "Recovering from quorum loss". */
import { expect } from 'chai';
import { mkdirSync, readFileSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { segmentPath } from '../../../../src/journal/segment.js';
import { separator } from '../../../backup/continuous/support.js';
import type { FilesMachine } from '../../../support/files-service.js';
import { eventually, paxosd } from '../../../support/process.js';
import { commandsIn, CONFIG, type Commands } from '../harness/manual.js';
import type { Uploads } from '../harness/oracle.js';
import { pathsBelow, type Site } from '../harness/site.js';
import type { Procedure, Remedy, Trial } from '../harness/trial.js';
import { copyDirectory, joinCluster, removeOutput, uploadsIn } from './steps.js';

const backupGuide = commandsIn('backup.md', '## Taking a one-off backup');
const restoreGuide = commandsIn('backup.md', '## Restoring a backup');
const recoveryGuide = commandsIn('operate.md', '## Recovering from quorum loss');

/** The data directory in the guides. */
const DATA_DIR = '/var/lib/paxosd-notes';

/** Restores plain files, and returns their uploads. */
async function restoreFiles(trial: Trial, backup: string, ...flags: readonly string[]): Promise<Uploads> {
  const { output } = trial.site;
  const directory = join(output, 'notes-restored');
  const options = { remedies: [removeOutput(directory)], writes_in: output };
  await trial.command(paxosd('restore', backup, '--directory', directory, ...flags), options);
  return uploadsIn(directory);
}

export const ONE_OFF_BACKUP: Procedure = {
  async run(trial) {
    const { site, oracle } = trial;
    const backup = join(site.output, 'backup-monday');
    const [, follower] = await site.roles();
    let required: Uploads = {};
    await trial.withClients(async () => {
      await site.write();
      if (trial.condition === 'lagging') {
        // Without the other nodes, the follower cannot catch up before the command reads from it.
        await trial.leaveBehind(follower);
        await site.kill();
        await site.start([follower]);
      }
      await trial.beginElection();
      await trial.endStep();
      required = oracle.now();
      const words = backupGuide('paxosd backup', {
        'backup-monday': backup,
        [CONFIG]: site.config(follower),
      });
      await trial.command(words, { remedies: [trial.retry, removeOutput(backup)], writes_in: site.output });
    });
    oracle.expectResult(await restoreFiles(trial, backup), required);
  },
};

function storeOf({ bucket, cluster }: Site): string {
  return bucket ?? join(cluster.directory, 'store');
}

function backUpEvery(site: Site, interval: string): void {
  const encryption = site.bucket === undefined ? [] : ['--backup-unencrypted'];
  // The condition `lagging` needs acknowledged writes that the store lacks, also with one voter.
  site.flags = ['--backup-to', storeOf(site), ...encryption, '--backup-async', '--backup-every', interval];
}

/** Writes, and waits until the store has those writes. Returns all writes that it must have. */
async function writeAndUpload({ site, oracle }: Trial): Promise<Uploads> {
  const entry = await site.write();
  const hasUploaded = async ({ node }: FilesMachine): Promise<boolean> => {
    const backup = (await node.status())?.backup;
    return backup !== undefined && backup.timeline !== null && backup.uploaded >= entry;
  };
  const poll = async (): Promise<true | undefined> =>
    (await Promise.all(site.running.map(hasUploaded))).includes(true) || undefined;
  await eventually('the upload', poll, { poll_ms: 100 });
  return oracle.below(entry);
}

/** Kills all nodes after writes that the store does not get. */
async function leaveStoreBehind({ site }: Trial): Promise<void> {
  backUpEvery(site, '1h');
  await site.crash();
  await site.write();
  await site.kill();
  backUpEvery(site, '100ms');
}

/** The first step of a restore and of a recovery. The nodes are stopped. */
async function moveDataDirectories(trial: Trial, guide: Commands): Promise<void> {
  for (const { node } of trial.site.machines) {
    await trial.command(
      guide('mv', { [DATA_DIR]: node.directory, [`${DATA_DIR}.old`]: `${node.directory}.old` }),
    );
  }
}

/** Starts the restored or recovered node, applies the oracle, and lets the other machines join. */
async function startNewCluster(trial: Trial, first: FilesMachine, required: Uploads): Promise<void> {
  const { site, oracle } = trial;
  site.configure(first);
  await site.start([first]);
  await trial.endStep();
  await trial.expectServed(required);
  oracle.rewind(required);
  for (const machine of site.machines) if (machine !== first) await joinCluster(trial, machine, first);
  await trial.endStep();
  await site.write();
  await trial.expectReplicated();
}

/**
 * Restores files as of an earlier time, and then the cluster. The first of two runs restores the cluster to that time
 * too, so that the second finds an abandoned timeline with later entries.
 */
export const RESTORE: Procedure = {
  async prepare(trial) {
    backUpEvery(trial.site, '100ms');
    await trial.serve();
  },
  async run(trial) {
    const { site, oracle } = trial;
    const store = storeOf(site);
    let earlier: Uploads = {};
    let uploaded: Uploads = {};
    let at: string[] = [];
    await trial.withClients(async () => {
      await writeAndUpload(trial);
      earlier = oracle.now();
      at = ['--at', await separator()];
      await trial.beginElection();
      await trial.endStep();
      uploaded = await writeAndUpload(trial);
      oracle.expectResult(await restoreFiles(trial, store, ...at), earlier);
      if (trial.condition === 'lagging') await leaveStoreBehind(trial);
      await trial.beginElection();
      await Promise.all(site.running.map((machine) => site.stop(machine)));
    });
    await moveDataDirectories(trial, restoreGuide);
    const [first] = site.machines as [FilesMachine];
    const values = { 'backup-monday': store, '10.0.0.1:7001': first.node.name, [CONFIG]: site.config(first) };
    const output = await trial.command(
      [...restoreGuide('paxosd restore', values), ...(trial.has_next_run ? at : [])],
      {
        sources: site.bucket === undefined ? [store] : [],
        remedies: [removeOutput(first.node.directory)],
        writes_in: site.cluster.directory,
      },
    );
    await startNewCluster(trial, first, {
      ...oracle.reportedIn(output),
      ...(trial.has_next_run ? earlier : uploaded),
    });
  },
};

/** docs/guides/backup.md, "Running in a container without a volume". The second run finds the program's files of the first. */
export const RESTORE_IF_EMPTY: Procedure = {
  async prepare(trial) {
    const { site } = trial;
    const [machine] = site.machines as [FilesMachine];
    mkdirSync(storeOf(site));
    backUpEvery(site, '100ms');
    site.configure(machine, '--restore-if-empty', '--listen', machine.node.name);
    await trial.serve();
  },
  async run(trial) {
    const { site, oracle } = trial;
    const [machine] = site.machines as [FilesMachine];
    const { node } = machine;
    let uploaded: Uploads = {};
    await trial.withClients(async () => {
      uploaded = await writeAndUpload(trial);
      await site.write();
      await (trial.condition === 'lagging' ? leaveStoreBehind(trial) : site.stop(machine));
    });
    // A node that exits normally has uploaded its last writes.
    const { code } = await node.process.ended;
    expect(code, 'the exit code of the old container').to.equal(trial.condition === 'lagging' ? null : 0);
    rmSync(node.directory, { recursive: true, maxRetries: 5 });
    if (!trial.is_second) site.deleteFiles(machine);
    if (trial.condition === 'killed') {
      site.launch(machine);
      await eventually('the download', () => pathsBelow(node.directory).length > 2 || undefined, {
        poll_ms: 2,
      });
      await node.kill();
    }
    await site.start();
    const required =
      code === 0 ? oracle.now() : { ...uploaded, ...oracle.reportedIn(machine.logged('backup-restore')) };
    await trial.endStep();
    await trial.expectServed(required);
  },
};

/** The length of the records in a node's first journal segment, which is preallocated with zeros. */
function journalLength({ node }: FilesMachine): number {
  return readFileSync(segmentPath(node.directory, 1)).findLastIndex((byte) => byte !== 0) + 1;
}

/**
 * The primary's disk is lost. In the condition `lagging`, one survivor lacks the last writes, and of three nodes the
 * other is at first passed as a copy that ends before them.
 */
export const RECOVERY: Procedure = {
  async run(trial) {
    const { site, oracle } = trial;
    const [lost, first, ...others] = await site.roles();
    const [second] = others as FilesMachine[];
    const old = ({ node }: FilesMachine): string => `${node.directory}.old`;
    let cut_at: number | undefined;
    await trial.withClients(async () => {
      await site.write();
      if (trial.condition === 'lagging') {
        await site.cluster.settled();
        cut_at = second && journalLength(second);
        await trial.leaveBehind(first);
      }
      await trial.beginElection();
      await site.kill();
    });
    await moveDataDirectories(trial, recoveryGuide);
    site.deleteFiles(lost);

    const commandFor = (...directories: readonly string[]): string[] => {
      const values = {
        [`${DATA_DIR}.old`]: old(first),
        '10.0.0.3:7001': first.node.name,
        [DATA_DIR]: first.node.directory,
      };
      return [...recoveryGuide('paxosd recover /', values), ...directories];
    };
    const intact = others.map(old);
    const given = cut_at === undefined ? intact : [truncatedCopy(intact[0]!, cut_at)];
    const passIntact: Remedy = {
      printed: /pass (it|them) too/,
      follow: () => Promise.resolve(commandFor(...intact)),
    };
    // One directory of a pair is no majority, so the manual has the operator accept the reported loss.
    const acceptLoss: Remedy = {
      printed: /--accept-loss \d+/,
      is_step: true,
      follow: ([flag]) => Promise.resolve(commandFor(...flag.split(' '))),
    };
    const output = await trial.command(commandFor(...given), {
      sources: [old(first), ...intact, ...given],
      remedies: [second === undefined ? acceptLoss : passIntact, removeOutput(first.node.directory)],
      writes_in: site.cluster.directory,
    });
    await startNewCluster(trial, first, second === undefined ? oracle.reportedIn(output) : oracle.now());
  },
};

/** Copies a data directory as an interrupted transfer would. */
function truncatedCopy(directory: string, journal_bytes: number): string {
  const copy = `${directory}-copy`;
  copyDirectory(directory, copy);
  truncateSync(segmentPath(copy, 1), journal_bytes);
  return copy;
}
