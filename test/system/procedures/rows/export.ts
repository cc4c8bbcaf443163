/** docs/guides/programs.md, "Exporting and importing". */
import { expect } from 'chai';
import { join } from 'node:path';
import type { FilesMachine } from '../../../support/files-service.js';
import { commandsIn } from '../harness/manual.js';
import type { Uploads } from '../harness/oracle.js';
import type { Procedure, Remedy, Trial } from '../harness/trial.js';
import { removeOutput, rowsIn } from './steps.js';

const manual = commandsIn('programs.md', '## Exporting and importing');

/** The remedy for a command that has run on another machine than the primary. */
function onPrimary(trial: Trial, printed: RegExp, commandAt: (primary: FilesMachine) => string[]): Remedy {
  return {
    printed,
    follow: async () => {
      await trial.site.start();
      await trial.site.untilHealthy();
      const [primary] = await trial.site.roles();
      return commandAt(primary);
    },
  };
}

/** Returns the writes that the exported database must have. */
async function exportDatabase(trial: Trial, file: string): Promise<Uploads> {
  const { site, oracle } = trial;
  const commandAt = ({ path }: FilesMachine): string[] =>
    manual('paxosd copy', { 'notes/data.db': join(path, 'data.db'), 'monday.db': file });
  const [primary] = await site.roles();
  // The operator does not notice that the primary has been replaced.
  if (trial.condition === 'lagging') await trial.leaveBehind(primary);
  await trial.beginElection();
  const required = oracle.now();
  const remedies = [onPrimary(trial, /Run the command on the primary/, commandAt), removeOutput(file)];
  await trial.command(commandAt(primary), { remedies, writes_in: site.output });
  // An export has only the rows of the uploads.
  oracle.expectResult(
    Object.fromEntries(rowsIn(file).map((name) => [name, required[name] ?? null])),
    required,
  );
  return required;
}

async function importDatabase(trial: Trial, file: string): Promise<void> {
  const { site } = trial;
  const commandAt = (machine: FilesMachine): string[] =>
    manual('paxosd exec', {
      'notes.yaml': site.config(machine),
      'notes/data.db': join(machine.path, 'data.db'),
      '.restore file:monday.db?mode=ro': `.restore file:${file}?mode=ro`,
    });
  const [primary, replica] = await site.roles();
  await trial.beginElection();
  const first = trial.condition === 'lagging' ? replica : primary;
  await trial.command(commandAt(first), {
    remedies: [onPrimary(trial, /primary|is not running|Start the node/, commandAt)],
  });
}

export const EXPORT_AND_IMPORT: Procedure = {
  async run(trial) {
    const { site, oracle } = trial;
    const file = join(site.output, 'monday.db');
    let exported: Uploads = {};
    let before_import: Uploads = {};
    await trial.withClients(async () => {
      await site.write();
      exported = await exportDatabase(trial, file);
      await trial.endStep();
      await trial.serve();
      before_import = oracle.now();
      await importDatabase(trial, file);
      await trial.endStep();
    });
    const rows = rowsIn(file);
    const replaced = Object.keys(before_import).filter((name) => !rows.includes(name));
    expect(await site.read(), 'the rows that the import replaces').to.not.have.any.keys(replaced);
    oracle.rewind(exported);
    await trial.expectReplicated();
  },
};
