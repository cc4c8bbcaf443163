/** docs/reference/programs.md, "The first copy" and "Reusing an earlier cluster's files". */
import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { renameSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { describeTree } from '../../../keep/directory/support.js';
import type { FilesMachine } from '../../../support/files-service.js';
import { eventually, type Program } from '../../../support/process.js';
import { withoutProxy, type Site } from '../harness/site.js';
import type { Procedure, Trial } from '../harness/trial.js';
import { runWithoutNode } from './removal.js';
import { copyDirectory, initializeAgain } from './steps.js';

/** The refusals of a first start that ask for the source, or for consent to the files of an earlier cluster. */
const NEEDS_SOURCE = /with --keep-adopt|Use those of that cluster's last primary/;

const COPIED = 'the files are copied, but';

/** The machine with the data is the last in the member list, so that no default selects it. */
function ownerIn({ machines }: Site): FilesMachine {
  return machines.at(-1)!;
}

/** Starts the program without paxosd, and writes. In the condition `lagging`, another machine gets an earlier copy. */
async function createData({ site, condition }: Trial): Promise<Program> {
  const owner = ownerIn(site);
  const program = site.runProgram(owner);
  await site.writeDirectly(owner);
  if (condition === 'lagging') copyDirectory(owner.path, site.machines[0]!.path);
  await site.writeDirectly(owner);
  return program;
}

/** Starts the nodes. The owner is the last, so that a leader acts on its first report. */
async function startNodes(trial: Trial, owner: FilesMachine): Promise<void> {
  const { site } = trial;
  await site.start(site.machines.filter((machine) => machine !== owner));
  await site.leader();
  await trial.endStep();
  await site.start([owner]);
  await trial.beginElection();
  if (trial.condition === 'killed') {
    // This node returns to a leader that has already seen it, and that is waiting for its files.
    await owner.node.kill();
    await site.start([owner]);
  }
  await trial.endStep();
}

/** Waits until the files of some machine are copied, and returns the refusal that prevents that, if any. */
async function refusalOfCopy({ running }: Site, refusals: readonly RegExp[]): Promise<string | undefined> {
  const outcome = await eventually('the first copy or its refusal', () => {
    const waits = running.flatMap((machine) => machine.logged('keep-waits').split('\n'));
    const has_started = running.some((machine) => machine.logged('keep-starts') !== '');
    if (has_started || waits.some((text) => text.includes(COPIED))) return {};
    const refusal = waits.find((text) => refusals.some((pattern) => pattern.test(text)));
    return refusal === undefined ? undefined : { refusal };
  });
  return 'refusal' in outcome ? outcome.refusal : undefined;
}

/** Waits for the copy or its refusal. The remedy gives `--keep-adopt` to `owner` and to no other node. */
async function resolveRefusal(trial: Trial, owner: FilesMachine, is_step = false): Promise<void> {
  const { site } = trial;
  const refusal = await refusalOfCopy(site, [NEEDS_SOURCE]);
  if (refusal === undefined) return;
  trial.noteRefusal(refusal, is_step);
  for (const machine of site.machines.filter((one) => one === owner || site.hasFlag(one, '--keep-adopt'))) {
    await site.stop(machine);
    site.configure(machine, ...(machine === owner ? ['--keep-adopt'] : []));
    await site.start([machine]);
  }
  await trial.endStep();
}

export const FIRST_COPY: Procedure = {
  async prepare(trial) {
    await (await createData(trial)).end('SIGKILL');
  },
  async run(trial) {
    const owner = ownerIn(trial.site);
    await trial.withClients(async () => {
      await startNodes(trial, owner);
      await resolveRefusal(trial, owner);
      await trial.site.write();
    });
    await trial.expectReplicated();
  },
};

/**
 * Stops the user's own instance gracefully: it acknowledges one upload after it has closed its port. In the condition
 * `lagging` the node has only just been named as the source, so it completes the copy while that port is closed.
 */
async function drain({ site, oracle }: Trial, owner: FilesMachine, program: Program): Promise<void> {
  const name = 'last-upload';
  const headers = { 'content-length': name.length };
  const upload = request(`${withoutProxy(owner).url}/${name}`, { method: 'PUT', headers, agent: false });
  // If the test fails before the response, the program is killed and resets the connection.
  upload.on('error', () => undefined).flushHeaders();
  await once(upload, 'socket');
  // The program accepts connections in order, so it has accepted that of the upload before this one.
  await site.read(withoutProxy(owner));
  program.signal('SIGTERM');
  await program.until('its closed port', () => program.stdout.includes('closed') || undefined);
  await refusalOfCopy(site, []);
  expect(owner.logged('keep-starts'), 'a second instance on the same files').to.equal('');
  const [response] = (await once(upload.end(name), 'response')) as [IncomingMessage];
  expect(response.resume().statusCode).to.equal(200);
  oracle.acknowledged[name] = createHash('sha1').update(name).digest('hex');
  await program.end('SIGKILL');
}

export const FIRST_COPY_WHILE_SERVING: Procedure = {
  // The instance must outlive an abandoned first attempt, so `run` makes both attempts.
  is_repeated_within: true,
  prepare: () => Promise.resolve(),
  async run(trial) {
    const { site } = trial;
    const owner = ownerIn(site);
    const program = await createData(trial);
    const copy = async (): Promise<void> => {
      await startNodes(trial, owner);
      await resolveRefusal(trial, owner);
      await site.writeDirectly(owner);
    };
    await trial.withClients(copy, withoutProxy(owner));
    if (trial.condition === 'repeated') {
      await site.kill();
      await site.writeDirectly(owner);
      await initializeAgain(site);
      await copy();
    }
    await drain(trial, owner, program);
    await trial.expectReplicated();
  },
};

/** Only the lagging replica has kept its files. The new cluster must not start from them. */
async function refuseOutdatedFiles(trial: Trial, owner: FilesMachine, lagging: FilesMachine): Promise<void> {
  const { site } = trial;
  const suffixes = ['', '.paxosd'];
  for (const suffix of suffixes) renameSync(owner.path + suffix, `${owner.path}-elsewhere${suffix}`);
  for (const machine of site.machines) if (machine !== lagging) site.deleteFiles(machine);
  const before = describeTree(lagging.path);
  await site.start();
  const refusal = await refusalOfCopy(site, [/Use those of that cluster's last primary/]);
  if (refusal === undefined) return trial.expectServed();
  trial.noteRefusal(refusal);
  expect(describeTree(lagging.path), 'the sources').to.deep.equal(before);
  await site.kill();
  site.deleteFiles(owner);
  for (const suffix of suffixes) renameSync(`${owner.path}-elsewhere${suffix}`, owner.path + suffix);
}

/** The second run has the `--keep-adopt` of the first as a leftover, on a machine that is no longer the primary. */
export const NEW_CLUSTER: Procedure = {
  async run(trial) {
    const { site } = trial;
    const [, lagging] = await site.roles();
    if (trial.condition === 'lagging') await trial.leaveBehind(lagging);
    const [owner, ...replicas] = await site.roles();
    for (const machine of [...replicas, owner]) await site.stop(machine);
    await runWithoutNode(trial, owner);
    await initializeAgain(site);
    if (trial.condition === 'lagging') await refuseOutdatedFiles(trial, owner, lagging);
    await trial.withClients(async () => {
      await startNodes(trial, owner);
      await resolveRefusal(trial, owner, true);
      await site.write();
    });
    await trial.expectReplicated();
  },
};
