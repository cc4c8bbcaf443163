import { expect } from 'chai';
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { initialise, readIdentity, requireInitialisable } from '../../src/journal/identity.js';
import { identityPath } from '../../src/journal/segment.js';
import { ensureVolumeId, isVolumeId, removeVolumeId, VOLUME_ID_NAME } from '../../src/journal/volume-id.js';
import { useDiskSweeps } from './disk-sweep.js';
import { IDENTITY, Opened, SEGMENT_BYTES } from './support.js';

describe('the initialization of a data directory, when a system call fails', () => {
  const sweep = useDiskSweeps();
  const options = { self: IDENTITY.self, agents: IDENTITY.agents, segment_bytes: SEGMENT_BYTES };

  sweep('releases its lock', 2, async ({ directory, withFault }) => {
    await withFault(() => requireInitialisable(directory));
    await requireInitialisable(directory);
  });

  sweep('can be repeated with the same volume id', 37, async ({ directory, storage, withFault }) => {
    const announced = new Set<string>();
    const start = async (): Promise<void> => {
      await requireInitialisable(directory);
      announced.add(await ensureVolumeId(directory));
      // The node restarts while it waits.
      announced.add(await ensureVolumeId(directory));
      await initialise(directory, { ...options, founders: [...announced] });
      await removeVolumeId(directory);
    };
    await withFault(start);
    await (existsSync(identityPath(directory)) ? removeVolumeId(directory) : start());

    expect(announced.size).to.equal(1);
    expect((await readIdentity(directory)).founders).to.eql([...announced]);
    expect(readdirSync(directory)).not.to.include(VOLUME_ID_NAME);
    const { journal } = await Opened.on(storage, { directory });
    await journal.close();
  });

  sweep('replaces a torn volume id', 5, async ({ directory, withFault }) => {
    writeFileSync(join(directory, VOLUME_ID_NAME), '12ab\0\0');
    const announced = await withFault(() => ensureVolumeId(directory));
    const id = await ensureVolumeId(directory);
    expect(isVolumeId(id)).to.equal(true);
    expect(announced).to.be.oneOf([undefined, id]);
  });
});
