import { getEventListeners } from 'node:events';
import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import type { FetchOptions } from '../../../src/net/log/fetch-log.js';
import { copySnapshot } from '../../../src/cluster/snapshots/snapshot-copy.js';

const [self, peer] = ['1', '2'].map((port) => ({ address: '127.0.0.1', port })) as [
  FetchOptions['peer'],
  FetchOptions['peer'],
];

const configuration = { cluster: 'a', format: 2 };
const copied = { entry: entry(1), configuration, sessions: [], floor: 0, answers: [] };

describe('copying a snapshot', () => {
  it('removes its abort listener on success and on failure', async () => {
    const { signal } = new AbortController();
    for (const succeeds of [true, false]) {
      const copying = copySnapshot({
        self,
        peer,
        name: peer,
        members: '',
        least: entry(1),
        signal,
        transfer: { partial: undefined, take: () => Promise.resolve(copied) },
        open: (stream) => {
          const part = {
            snapshot: 's',
            entry: entry(1),
            file: 'app',
            offset: 0,
            bytes: Buffer.alloc(0),
          } as const;
          setImmediate(() =>
            succeeds ? stream.snapshots?.onPart(part) : stream.onEnded('nothing is there'),
          );
          return { cancel: () => undefined, pause: () => undefined, resume: () => undefined };
        },
      });
      const succeeded = await copying.then(
        () => true,
        () => false,
      );
      expect(succeeded).to.equal(succeeds);
      expect(getEventListeners(signal, 'abort')).to.have.lengthOf(0);
    }
  });
});
