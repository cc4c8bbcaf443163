import { freePorts, LOOPBACK } from '../../../support/cluster-ports.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { within } from '../harness/violation.js';
import { INITIAL_MEMBERS } from './installation.js';
import { isHealthy, type Procedure } from './procedure.js';

const MAX_MEMBERS = 5;

/** Initializes and starts a member that `add` or `replace` has announced. */
export async function startNewMember(deployment: Deployment, machine: Machine, via: Machine): Promise<void> {
  await deployment.request('init', ...deployment.directoryFlags(machine), '--join', via.address);
  await deployment.start([machine]);
}

async function awaitVoter(deployment: Deployment, machine: Machine, via: Machine): Promise<void> {
  await deployment.request('members', via.address, '--wait');
  deployment.model.members.push(machine);
}

export async function addMember(deployment: Deployment, machine: Machine, via: Machine): Promise<void> {
  await deployment.request('add', machine.address, '--ask', via.address);
  await startNewMember(deployment, machine, via);
  await awaitVoter(deployment, machine, via);
}

function dropFromModel({ model }: Deployment, machine: Machine): void {
  model.members = model.members.filter((member) => member !== machine);
}

const add: Procedure = {
  name: 'add',
  precondition: (deployment) => isHealthy(deployment) && deployment.model.members.length < MAX_MEMBERS,
  async run(deployment, random) {
    await addMember(deployment, await deployment.newMachine(), random.pick(deployment.model.members));
  },
};

const addThroughLearner: Procedure = {
  name: 'add-through-learner',
  weight: 0.5,
  precondition: (deployment) => add.precondition(deployment),
  async run(deployment, random) {
    const machine = await deployment.newMachine();
    const via = random.pick(deployment.model.members);
    await deployment.request('add', machine.address, '--learner', '--ask', via.address);
    await startNewMember(deployment, machine, via);
    await within('recovery', `the learner ${machine.name} serves no write`, () => deployment.write(machine));
    await deployment.request('add', machine.address, '--ask', via.address);
    await awaitVoter(deployment, machine, via);
  },
};

const remove: Procedure = {
  name: 'remove',
  weight: 2,
  precondition: (deployment) => isHealthy(deployment) && deployment.model.members.length > INITIAL_MEMBERS,
  async run(deployment, random) {
    const machine = random.pick(deployment.model.members);
    dropFromModel(deployment, machine);
    await deployment.request(
      'remove',
      machine.address,
      '--ask',
      random.pick(deployment.model.members).address,
    );
    await deployment.stop([machine]);
  },
};

/** A member loses its data directory. A new machine replaces it, or the same machine with a new disk. */
const replace: Procedure = {
  name: 'replace',
  precondition: isHealthy,
  async run(deployment, random) {
    const lost = random.pick(deployment.model.members);
    await deployment.stop([lost], 'SIGKILL');
    dropFromModel(deployment, lost);
    lost.useNewDataDirectory();
    const successor = random.chance(0.5) ? lost : await deployment.newMachine();
    const via = random.pick(deployment.model.members);
    await deployment.request('replace', lost.address, successor.address, '--ask', via.address);
    await startNewMember(deployment, successor, via);
    await awaitVoter(deployment, successor, via);
  },
};

const move: Procedure = {
  name: 'move',
  precondition: isHealthy,
  async run(deployment, random) {
    const machine = random.pick(deployment.model.members);
    const via = random.pick(deployment.model.members.filter((member) => member !== machine));
    const [port] = (await freePorts(1)) as [number];
    await deployment.request('move', machine.address, `${LOOPBACK}:${port}`, '--ask', via.address);
    machine.ports.node = port;
    await deployment.restart([machine], { '--listen': machine.address });
    await deployment.request('members', via.address, '--wait');
  },
};

export const MEMBERSHIP: readonly Procedure[] = [add, addThroughLearner, remove, replace, move];
