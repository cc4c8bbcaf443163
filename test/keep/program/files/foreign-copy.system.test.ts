import { expect } from 'chai';
import { mkdirSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findForeignMarker, markedPathsAround } from '../../../../src/keep/program/files/foreign-copy.js';
import { markedPathsBelow } from '../../../../src/keep/legacy/database-leftovers.js';
import type { Marker } from '../../../../src/keep/program/locks/marker.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { writeMarker } from '../locks/write-marker.js';

describe('keep, the files of an earlier cluster', () => {
  const directory = useTempDirectory();
  const find = (paths: string[]): string | undefined =>
    findForeignMarker(paths, (journal) => journal === 'own');

  function mark(name: string, fields: Partial<Marker> = {}): string {
    const path = join(directory(), name);
    mkdirSync(dirname(path), { recursive: true });
    writeMarker(path, {
      journal: 'other',
      epoch: 1,
      entry: 1,
      state: 'replica',
      is_only_copy: false,
      lock: '',
      ...fields,
    });
    return `${path}.held`;
  }

  it('are recognized in a directory of which only a database was replicated', () => {
    const marker = mark('data/db/app.db');
    expect(find(markedPathsBelow(join(directory(), 'data')))).to.equal(marker);
  });

  it('are recognized in a database whose directory was replicated', () => {
    const marker = mark('data.paxosd/role');
    expect(find(markedPathsAround(join(directory(), 'data/db/app.db')))).to.equal(marker);
  });

  it('include a directory whose marker was emptied by a failed update, unlike an unused lock file', () => {
    const [role, lock] = [mark('data.paxosd/role'), mark('data/app.db')];
    for (const path of [role, lock]) truncateSync(path);
    expect(find(markedPathsAround(join(directory(), 'data/app.db')))).to.equal(role);
  });

  it('exclude those of this cluster, and those of a cluster that had no other copy', () => {
    mark('own.db', { journal: 'own' });
    mark('single.db', { state: 'stopped', is_only_copy: true });
    expect(find(markedPathsBelow(directory()))).to.equal(undefined);
  });

  for (const state of ['replica', 'superseded'] as const) {
    it(`include those of a node that followed the only voter, in the state ${state}`, () => {
      const marker = mark('learner.db', { state, is_only_copy: true });
      expect(find(markedPathsBelow(directory()))).to.equal(marker);
    });
  }
});
