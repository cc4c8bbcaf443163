/** One scenario and one mutant for each reason of `destinationOf` (src/keep/checkout/destination.ts). */
import { expect } from 'chai';
import { closeSync, mkdirSync, openSync, readdirSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { loadMutantTests } from '../../support/mutants.js';
import { itDetecting, passTime, usePair, type Machine, type Pair } from './support.js';

/** Every file that the machine has displaced, by its path below the state directory. */
function displacedOn(machine: Machine): Record<string, string> {
  const files = Object.entries(machine.displaced('.'));
  return Object.fromEntries(files.filter(([path]) => path.includes('/')));
}

/** Promotes the second machine, and rolls the first back. */
async function failOver(pair: Pair): Promise<void> {
  const [first, second] = pair.machines;
  await pair.promote(second);
  await first.follow();
}

describe('keep, the destination of a file that leaves a directory', () => {
  const newPair = usePair();

  async function started(): Promise<Pair> {
    const pair = newPair();
    for (const machine of pair.machines) machine.ignore = ['*.tmp'];
    writeFileSync(pair.primary.at('app.db'), 'replicated');
    await pair.promote();
    await pair.replicated();
    passTime();
    return pair;
  }

  itDetecting('is before-N for a database with a foreign commit', ['foreign_commit_separated'], async () => {
    const { replica } = await started();
    writeFileSync(replica.at('app.db-wal'), 'by hand');
    await replica.follow();
    expect(displacedOn(replica)).to.deep.equal({
      'before-1/app.db': 'replicated',
      'before-1/app.db-wal': 'by hand',
    });
  });

  itDetecting('is none for leftover shared memory', ['file_without_data_retained'], async () => {
    const { replica } = await started();
    writeFileSync(replica.at('deleted.db-shm'), '');
    await replica.follow();
    expect([readdirSync(replica.path), displacedOn(replica)]).to.deep.equal([['app.db'], {}]);
  });

  itDetecting('is none for a file with replicated contents', ['replicated_file_retained'], async () => {
    const pair = await started();
    rmSync(pair.primary.at('app.db'));
    await pair.replicated();
    expect([readdirSync(pair.replica.path), displacedOn(pair.replica)]).to.deep.equal([[], {}]);
  });

  itDetecting('is unreplicated for a retired file that was written', ['retired_write_deleted'], async () => {
    const pair = await started();
    const { replica } = pair;
    const fd = openSync(replica.at('app.db'), 'a');
    try {
      await pair.promote(replica);
      writeSync(fd, ', and by hand');
    } finally {
      closeSync(fd);
    }
    await pair.poll();
    expect(Object.values(replica.displaced('unreplicated'))).to.deep.equal(['replicated, and by hand']);
  });

  itDetecting('is before-N for the leftover of an interrupted pass', ['unknown_origin_trusted'], async () => {
    const { replica } = await started();
    await replica.service.release();
    writeFileSync(join(replica.state, 'work', '1'), 'parked');
    await replica.follow();
    expect(displacedOn(replica)).to.deep.equal({ 'before-1/1': 'parked' });
  });

  itDetecting('is before-N for a change while the node was stopped', ['unwatched_file_trusted'], async () => {
    const { replica } = await started();
    await replica.service.release();
    passTime();
    writeFileSync(replica.at('app.db'), 'by hand');
    await replica.follow();
    expect(displacedOn(replica)).to.deep.equal({ 'before-1/app.db': 'by hand' });
  });

  itDetecting('is before-N for an ignored file', ['ignored_file_trusted'], async () => {
    const pair = await started();
    const [first] = pair.machines;
    mkdirSync(first.at('drafts'));
    writeFileSync(first.at('drafts/letter.tmp'), 'the only copy');
    await failOver(pair);
    expect(displacedOn(first)).to.deep.equal({ 'before-1/drafts/letter.tmp': 'the only copy' });
  });

  itDetecting(
    'is before-N for a database that --keep FILE set aside',
    ['reserved_name_trusted'],
    async () => {
      const pair = await started();
      const [first] = pair.machines;
      writeFileSync(first.at('app.db.before-1'), 'the only copy');
      await failOver(pair);
      expect(displacedOn(first)).to.deep.equal({ 'before-1/app.db.before-1': 'the only copy' });
    },
  );

  itDetecting('is discarded for a file that the cluster has deleted', ['settled_file_retained'], async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    await pair.cut();
    await pair.cut();
    await pair.promote(second);
    rmSync(second.at('app.db'));
    await pair.cut();
    // After a crash, no record proves the file's contents.
    rmSync(join(first.state, 'known'));
    first.start();
    for (const [entry, value] of pair.log.entries()) first.replica.handle(value, 1, entry);
    await first.follow();
    expect(displacedOn(first)).to.deep.equal({ 'discarded/app.db': 'replicated' });
  });

  itDetecting('is discarded for an unacknowledged write', ['superseded_file_retained'], async () => {
    const pair = await started();
    const [first] = pair.machines;
    writeFileSync(first.at('app.db'), 'not acknowledged');
    await failOver(pair);
    expect(displacedOn(first)).to.deep.equal({ 'discarded/app.db': 'not acknowledged' });
  });

  itDetecting('is unreplicated for a new file', ['new_file_discarded'], async () => {
    const pair = await started();
    const [first] = pair.machines;
    writeFileSync(first.at('upload'), 'not acknowledged');
    await failOver(pair);
    expect(displacedOn(first)).to.deep.equal({ 'unreplicated/1/upload': 'not acknowledged' });
  });
});

await loadMutantTests(import.meta.url);
