import { expect } from 'chai';
import { closeSync, openSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { IN, Inotify, queueMarker } from '../../../src/keep/fs/inotify.js';

describe('keep, directory: the marker of a held journal', () => {
  it('never uses the watch of another thread, whose event could arrive after the call', () => {
    const markers: number[] = [];
    const queue = new Inotify((watch) => markers.push(watch), { is_polled: false });
    const fd = openSync(fileURLToPath(import.meta.url), 'r');
    try {
      const other = queue.add(fd, IN.delete);
      expect(() => queueMarker(queue.fd, fd)).to.throw('EEXIST');
      queue.remove(other);
      const own = queueMarker(queue.fd, fd);
      queue.drain();
      expect(markers).to.deep.equal([other, own]);
    } finally {
      closeSync(fd);
      queue.close();
    }
  });
});
