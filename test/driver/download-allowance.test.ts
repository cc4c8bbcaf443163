import { expect } from 'chai';
import { DownloadAllowance } from '../../src/driver/download-allowance.js';

const TIMEOUT_MS = 400;

describe('the allowance for downloads', () => {
  let now_ms: number;
  let allowance: DownloadAllowance;

  function download(duration_ms: number, is_complete = true): void {
    const end = allowance.begin();
    now_ms += duration_ms;
    end(is_complete);
  }

  /** The leader sends a message, and is then silent for its timeout. */
  function extensionAfterSilence(): number {
    allowance.onSet();
    now_ms += TIMEOUT_MS;
    return allowance.extend();
  }

  beforeEach(() => {
    now_ms = 0;
    allowance = new DownloadAllowance(TIMEOUT_MS, () => now_ms);
  });

  it('is zero after fast or failed downloads, and for one that stalls together with the leader', () => {
    download(TIMEOUT_MS - 1);
    download(5000, false);
    allowance.begin();
    now_ms += 50;
    expect(extensionAfterSilence()).to.equal(0);
  });

  it('is the duration of a running download until the last message, once per silence', () => {
    allowance.begin();
    now_ms += 900;
    expect([extensionAfterSilence(), allowance.extend()]).to.eql([900, 0]);
  });

  it('is at most 2 s, and ends 10 s after a slow download', () => {
    download(7000);
    download(10);
    expect(extensionAfterSilence()).to.equal(2000);
    now_ms += 10_000;
    expect(extensionAfterSilence()).to.equal(0);
  });

  it('does not delay the election after the leader has exited', () => {
    download(7000);
    allowance.onSet();
    allowance.waive();
    expect(allowance.extend()).to.equal(0);
  });
});
