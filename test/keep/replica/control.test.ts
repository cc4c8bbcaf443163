import { expect } from 'chai';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ControlClient } from '../../../src/keep/replica/control.js';

describe('keep, the control connection', () => {
  it('makes a cut follow each status request, which marks mapped files as changed', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'paxosd-control-'));
    const control = new ControlClient(directory, () => undefined);
    try {
      await control.request('isLatest', {}).catch(() => undefined);
      expect(control.has_changes).to.equal(false);
      await control.request('status', { pids: [], entry: 0 }).catch(() => undefined);
      expect(control.has_changes).to.equal(true);
    } finally {
      control.close();
      rmSync(directory, { recursive: true });
    }
  });
});
