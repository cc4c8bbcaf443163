import { expect } from 'chai';
import { closeSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { NODE_LOCK } from '../../../../src/keep/fs/state-directory.js';
import { freshnessOf } from '../../../../src/keep/program/files/freshness.js';
import { openLocked, rolePath, type EpochState } from '../../../../src/keep/program/locks/marker.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { writeMarker } from './write-marker.js';

const MARKER = { journal: 'j', epoch: 1, entry: 1, lock: 'program.lock', excluded: [[], []] } as const;

describe('keep, the role marker', () => {
  const directory = useTempDirectory();
  const at = (name: string): string => join(directory(), name);

  async function freshness(state: EpochState, is_only_copy = false): Promise<string> {
    writeMarker(rolePath(at('files.paxosd')), { ...MARKER, state, is_only_copy });
    return (await freshnessOf(at('files/data.db'), 0)).type;
  }

  it('shows current data only on a running primary, or if no other copy can be newer', async () => {
    expect((await freshnessOf(at('files/data.db'), 0)).type, 'without a marker').to.equal('current');
    mkdirSync(at('files.paxosd'));
    const [node, program] = [NODE_LOCK, MARKER.lock].map((name) => openLocked(at(`files.paxosd/${name}`)));
    expect(await freshness('running')).to.equal('current');
    expect(await freshness('unconfirmed')).to.equal('stale');
    expect(await freshness('replica')).to.equal('stale');
    closeSync(program!);
    expect(await freshness('running')).to.equal('stale');
    expect(await freshness('superseded', true)).to.equal('stale');
    expect(await freshness('stopped')).to.equal('stale');
    expect(await freshness('running', true), 'a crashed program').to.equal('stale');
    expect(await freshness('stopped', true)).to.equal('current');
    closeSync(node!);
    expect(await freshness('stopped', true), 'without the node').to.equal('unknown');
  });

  it('proves nothing if --keep FILE has left it', async () => {
    writeMarker(at('data.db'), { ...MARKER, state: 'stopped', is_only_copy: true });
    expect((await freshnessOf(at('data.db'), 0)).type).to.equal('unknown');
  });
});
