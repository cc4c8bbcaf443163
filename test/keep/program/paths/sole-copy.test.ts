import { mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { SoleCopy, type SoleCopyReport } from '../../../../src/keep/program/paths/sole-copy.js';
import type { OutsideData } from '../../../../src/keep/program/paths/unreplicated-files.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

const FILE = '/srv/notes/notes.db';

describe('keep: the record of data that only one member has', () => {
  const directory = useTempDirectory();
  let last: SoleCopy | undefined;

  afterEach(() => last?.stored);

  /** Starts node 1, or restarts it. It has heard of no other member yet. */
  async function start(log: (text: string) => void = (text) => expect.fail(text)) {
    await last?.stored;
    const world = {
      found: undefined as OutsideData | undefined,
      exists: true,
      is_ignored: false,
      is_member: true,
      reports: [] as SoleCopyReport[],
    };
    const files = {
      findData: () => world.found,
      remains: () => world.exists,
      isExempt: () => world.is_ignored,
    };
    const node = new SoleCopy(directory(), files, (_level, _code, text) => log(text));
    await node.begin({ self: 1, members: world.reports, hasMember: () => world.is_member });
    last = node;
    return { node, world };
  }

  it('withholds responses after a restart too, until the file has gone', async () => {
    const first = await start();
    expect(first.node.withholding).to.equal(undefined);
    first.world.found = { file: FILE, is_in_use: true };
    expect(first.node.poll()).to.equal(FILE);
    const { node, world } = await start();
    expect(node.withholding).to.include(`${FILE} is not replicated`);
    expect(node.ineligible).to.equal(undefined);
    world.exists = false;
    expect(node.withholding).to.equal(undefined);
    expect((await start()).node.poll()).to.equal(undefined);
  });

  it('keeps another node ineligible while the member is silent, until it reports no file', async () => {
    const first = await start();
    first.world.reports.push({ node: 2, unreplicated: FILE });
    expect(first.node.poll()).to.equal(undefined);
    const { node, world } = await start();
    world.reports.push({ node: 3 });
    node.poll();
    expect(node.ineligible).to.include(`only node 2 has ${FILE}`);
    world.reports.push({ node: 2 });
    node.poll();
    expect(node.ineligible).to.equal(undefined);
  });

  it('stores the record once the disk works again, and logs the failure once', async () => {
    const warnings: string[] = [];
    const { node, world } = await start((text) => warnings.push(text));
    const obstacle = join(directory(), 'unreplicated.json');
    mkdirSync(obstacle);
    world.reports.push({ node: 2, unreplicated: FILE });
    for (let i = 0; i < 3; i++) {
      node.poll();
      await node.stored;
    }
    expect(warnings).to.have.length(1);
    rmdirSync(obstacle);
    node.poll();
    expect((await start()).node.ineligible).to.include(`only node 2 has ${FILE}`);
  });

  it('names a damaged record, with the remedy', async () => {
    writeFileSync(join(directory(), 'unreplicated.json'), '{"node":');
    expect(await start().then(() => 'started', String)).to.match(/unreplicated\.json is damaged.*delete it/);
  });

  it('does not apply if the node ignores the file, or the member was removed', async () => {
    const { node, world } = await start();
    world.reports.push({ node: 2, unreplicated: FILE });
    node.poll();
    expect(node.ineligible).to.include(FILE);
    world.is_ignored = true;
    expect(node.ineligible).to.equal(undefined);
    Object.assign(world, { is_ignored: false, is_member: false });
    expect(node.ineligible).to.equal(undefined);
  });
});
