import { expect } from 'chai';
import { readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import {
  DIRECTORY_MARKER,
  MarkerWriter,
  readDirectoryMarker,
  type MarkerEvent,
} from '../../../src/keep/fs/directory-marker.js';
import type { Tree } from '../../../src/keep/fs/tree.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('keep: the directory marker', () => {
  const top = useTempDirectory();
  const path = (): string => join(top(), DIRECTORY_MARKER);
  const { now } = Date;
  let now_ms = 0;
  afterEach(() => {
    Date.now = now;
  });

  /** Returns the writer of a primary whose files are replicated. */
  function started(ignore = ''): MarkerWriter {
    now_ms = 1_800_000_000_000;
    Date.now = () => now_ms;
    const tree = { identity: 'top', ignore: { key: ignore } } as Tree;
    const writer = new MarkerWriter(top(), tree, { journal: 'j', entry: 1 }, undefined);
    writer.report({ type: 'commit-applied' });
    return writer;
  }

  /** Reports an event once the lease has expired, and returns whether that has replaced the file. */
  function isReplacedBy(writer: MarkerWriter, event: MarkerEvent): boolean {
    const { ino } = statSync(path());
    now_ms += 10_000;
    writer.report(event);
    return statSync(path()).ino !== ino;
  }

  it('is renewed in place, in the format of release 0.7.0', () => {
    const writer = started();
    writer.entry = 2;
    expect(isReplacedBy(writer, { type: 'program-running' })).to.equal(false);
    expect(readFileSync(path(), 'utf8')).to.equal(
      '{"journal":"j","entry":2,"top":"top","ignore":"","periods":[[0,1800000016000]],"settled_ms":0,"version":2}',
    );
    expect(isReplacedBy(writer, { type: 'activity' })).to.equal(false);
    expect(readDirectoryMarker(top())?.periods).to.deep.equal([[0, now_ms + 2_000]]);
  });

  for (const [change, ignore, entry] of [
    ['its length', '', 10],
    ['two sectors', 'x'.repeat(600), 2],
  ] as const) {
    it(`is replaced if a renewal changes ${change}`, () => {
      const writer = started(ignore);
      writer.entry = entry;
      expect(isReplacedBy(writer, { type: 'program-running' })).to.equal(true);
      expect(readDirectoryMarker(top())).to.deep.include({ entry, periods: [[0, now_ms + 6_000]] });
    });
  }

  it('is created again by a renewal after it was deleted', () => {
    const writer = started();
    rmSync(path());
    writer.report({ type: 'program-running' });
    expect(readDirectoryMarker(top())?.periods).to.deep.equal([[0, now_ms + 6_000]]);
  });

  it('is not widened by a renewal while it is suspended or limited', () => {
    const writer = started();
    const paused_ms = now_ms;
    writer.report({ type: 'paused' });
    expect(isReplacedBy(writer, { type: 'file-changed' })).to.equal(true);
    expect(isReplacedBy(writer, { type: 'only-copies' })).to.equal(true);
    isReplacedBy(writer, { type: 'program-running' });
    expect(readDirectoryMarker(top())?.periods).to.deep.equal([]);
    writer.report({ type: 'no-only-copies' });
    isReplacedBy(writer, { type: 'program-running' });
    expect(readDirectoryMarker(top())).to.deep.include({ periods: [[0, paused_ms]], is_limited: true });
  });
});
