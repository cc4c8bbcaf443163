import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { Generator } from '../../../bench/generator.js';
import type { PeerName } from '../../../bench/peer/peers.js';
import { DRAGONBOAT, HASHICORP, RaftPeer, type RaftLibrary } from '../../../bench/peer/raft.js';
import { SILENT } from '../../../bench/progress.js';
import { runBench } from '../../../bench/run.js';
import { TINY } from '../../../bench/scale.js';
import { EVERY, itSlow } from '../../support/depth.js';
import { isOnPath, PROJECT } from '../../support/process.js';
import { describeUnless, lacks } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** Checks that the Go servers with which the benchmark compares paxosd build and respond. */

/** A first build compiles the libraries, too. */
const BUILD_TIMEOUT_MS = 400_000;

/** Five loads of small values, two each of larger ones, and as many reads. */
const LOADS = 18;

/** Without Go, the tests that need it are skipped. */
const HAS_GO = isOnPath('go');

function tool(name: string, words: readonly string[], module: string): string {
  const { status, stdout, stderr, error } = spawnSync(name, words, {
    cwd: `${PROJECT}bench/peer/${module}`,
    env: { ...process.env, CGO_ENABLED: '0', GOFLAGS: '-buildvcs=false -mod=readonly' },
    encoding: 'utf8',
    timeout: BUILD_TIMEOUT_MS,
  });
  if (status === 0) return stdout;
  throw new Error(`${name} ${words.join(' ')} in ${module}: ${error?.message ?? stdout + stderr}`);
}

describe('benchmark peers', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  const directory = useTempDirectory();

  /** Runs `use` with the servers of a library, and stops them afterwards. */
  async function withPeer(
    library: RaftLibrary,
    use: (peer: RaftPeer | string) => void | Promise<void>,
  ): Promise<void> {
    const generator = new Generator();
    try {
      const peer = await RaftPeer.start(library, directory(), { scale: TINY, generator });
      try {
        await use(peer);
      } finally {
        if (typeof peer !== 'string') await peer.stop();
      }
    } finally {
      await generator.end();
    }
  }

  it('report that Go is not installed', async () => {
    const { PATH } = process.env;
    process.env['PATH'] = directory();
    try {
      await withPeer(DRAGONBOAT, (missing) => {
        expect(missing).to.match(
          /^--peer dragonboat: .* no "go" is on the PATH; install Go\. Skipping it\.$/,
        );
      });
    } finally {
      process.env['PATH'] = PATH;
    }
  });

  function bench(only: readonly string[], ...peers: PeerName[]): Promise<string> {
    return runBench({
      scale: TINY,
      only,
      peers,
      data_dir: join(directory(), 'data'),
      out_dir: join(directory(), 'out'),
      profile: false,
      command: 'bench',
      startProgress: () => SILENT,
    });
  }

  it('are required for --only peers', async () => {
    const error = await bench(['peers']).catch((reason: unknown) => reason);
    expect(String(error)).to.match(/--only peers: requires --peer with some of dragonboat, /);
  });

  describeUnless(lacks('go', HAS_GO))('in Go', () => {
    it('are formatted with gofmt', () => {
      for (const module of ['raft', 'etcd']) expect(tool('gofmt', ['-l', '.'], module)).to.equal('');
    });

    it('pass their unit tests', () => {
      tool('go', ['test', './serve'], 'raft');
    });

    // This compiles all dependencies of the libraries.
    if (EVERY) {
      it('pass go vet', () => {
        for (const module of ['raft', 'etcd']) tool('go', ['vet', './...'], module);
      });
    }

    itSlow('appear in the report with a ratio for every load', async () => {
      const text = await readFile(await bench(['peers'], 'dragonboat'), 'utf8');
      expect(text.match(/^dragonboat: github\.com\/lni\/dragonboat\/v4 v4\.\d/gm)).to.have.length(1);
      const loads = [...text.matchAll(/^\| (?:write|read), [\d,]+ bytes \| \d+ × \d+ \| (.*) \|$/gm)].map(
        ([, cells]) => (cells ?? '').split(' | '),
      );
      const [ratios, details] = [loads.slice(0, LOADS), loads.slice(LOADS)];
      for (const cells of ratios) {
        // On a busy machine a load may have no response within so short a time.
        expect(cells.join(' | ')).to.match(/^[\d,.]+ \| (?:[\d,.]+|∞|NaN) \| [\d,.]+, [\d,.]+$/);
      }
      expect(details.map((cells) => cells.at(-1))).to.deep.equal(Array.from({ length: LOADS }, () => '0, 0'));
    });

    for (const library of [DRAGONBOAT, HASHICORP]) {
      itSlow(`serve writes and reads: ${library.name}`, () =>
        withPeer(library, async (peer) => {
          if (typeof peer === 'string') throw new Error(peer);
          expect(peer.description).to.match(/^github\.com\/\S+ v\d\S+.* \(go1\.\d+/);
          for (const reads of [false, true]) {
            const load = { clients: 4, in_flight: 8, value_bytes: 1024, warm_up_ms: 0, measure_ms: 300 };
            const { errors, per_second, cost } = await peer.run({ ...load, reads });
            expect(errors).to.equal(0);
            expect(per_second).to.be.above(0);
            expect(cost).to.have.all.keys('leader', 'followers', 'generator');
          }
        }),
      );
    }
  });
});
