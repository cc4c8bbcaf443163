import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { attachmentsPath, isAttachmentName } from '../../../../src/snapshots/attachments.js';
import { releaseDirectory, type Release } from '../../../support/releases.js';
import { Build } from '../harness/builds.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { programCommand } from '../harness/services.js';
import { within } from '../harness/violation.js';
import { awaitRecovery } from '../invariants.js';
import { initialize } from './installation.js';
import { installWitness } from './pairs.js';
import { isHealthySqlite, isInstalled, type Procedure } from './procedure.js';

const ADOPT = { '--keep-adopt': true } as const;

/** Waits for the directory, and makes the program store a file with each write from then on. */
async function enableUploads(deployment: Deployment, source: Machine): Promise<void> {
  await within(
    'procedure',
    'the directory is not replicated',
    async () => (await deployment.status(source))?.kept?.directory !== undefined,
  );
  await awaitRecovery(deployment);
  const { data_dir, database } = await deployment.primary();
  await deployment.succeed('exec', '--data-dir', data_dir, '--', ...programCommand(database, 'uploads'));
  deployment.model.has_uploads = true;
}

/** Every machine has a file of its own in the directory, so the operator must choose one. */
const installDirectory: Procedure = {
  name: 'install-directory',
  weight: 3,
  precondition: (deployment) => !isInstalled(deployment) && deployment.options.mode === 'keep',
  async run(deployment, random) {
    const members = await initialize(deployment);
    for (const { database } of members) {
      writeFileSync(`${database}.bak`, deployment.model.addUserFile(`${database}.bak`));
    }
    const source = random.pick(members);
    await deployment.start([source], ADOPT);
    await deployment.start(members);
    await enableUploads(deployment, source);
  },
};

const installDirectoryRelease = (release: Release): Procedure => ({
  name: `install-directory-${release}`,
  precondition: (deployment) => installDirectory.precondition(deployment) && deployment.options.has_releases,
  async run(deployment, random) {
    deployment.installFrom(new Build(await releaseDirectory(release)));
    await installDirectory.run(deployment, random);
  },
});

const installDirectoryWithWitness: Procedure = {
  name: 'install-directory-witness',
  precondition: (deployment) => installDirectory.precondition(deployment),
  async run(deployment, random) {
    await installWitness.run(deployment, random);
    await enableUploads(deployment, await deployment.primary());
  },
};

/** The client's large writes must reach every node as attachments, including a witness. */
const uploadLargeFiles: Procedure = {
  name: 'upload-large-files',
  suits_pair: true,
  precondition: (deployment) => isHealthySqlite(deployment) && deployment.model.has_uploads,
  async run({ model }) {
    for (const { name, data_dir } of model.members.concat(model.pair?.witness ?? [])) {
      const path = attachmentsPath(data_dir);
      await within(
        'procedure',
        `${name} stores no attachment`,
        () => existsSync(path) && readdirSync(path).some(isAttachmentName),
      );
    }
  },
};

export const DIRECTORIES: readonly Procedure[] = [
  installDirectory,
  installDirectoryRelease('0.4.0'),
  installDirectoryRelease('0.5.0'),
  installDirectoryRelease('0.6.0'),
  installDirectoryRelease('0.7.0'),
  installDirectoryRelease('0.8.0'),
  installDirectoryRelease('1.0.0'),
  installDirectoryRelease('1.1.0'),
  installDirectoryWithWitness,
  uploadLargeFiles,
];
