import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { LOADS } from '../../../bench/measures/peers.js';
import { PEER_NAMES, preparePeer, ZOOKEEPER_JAR, type PeerName } from '../../../bench/peer/peers.js';
import { SILENT } from '../../../bench/progress.js';
import { runBench } from '../../../bench/run.js';
import { TINY } from '../../../bench/scale.js';
import { EVERY, itSlow } from '../../support/depth.js';
import { isOnPath, PROJECT } from '../../support/process.js';
import { describeUnless, lacks, skipIf } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { tables } from '../docs/markdown.js';

/** Checks that the systems with which the benchmark compares paxosd build and respond. */

/** A first build compiles the libraries, too. */
const BUILD_TIMEOUT_MS = 400_000;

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

  it('report a missing program with its remedy', async () => {
    const { PATH } = process.env;
    process.env['PATH'] = directory();
    try {
      const failureOf = (name: PeerName): Promise<unknown> => preparePeer(name, directory()).catch(String);
      expect(await failureOf('etcd')).to.match(/cannot build .*etcd.*: no "go" is on the PATH; install Go$/);
      expect(await failureOf('zookeeper')).to.match(/ZooKeeper needs java .* libzookeeper-java$/);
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
    expect(String(error)).to.match(/--only peers: requires --peer with some of etcd, /);
  });

  describeUnless(lacks('go', HAS_GO))('in Go', () => {
    it('are formatted with gofmt', () => {
      for (const module of ['raft', 'load']) expect(tool('gofmt', ['-l', '.'], module)).to.equal('');
    });

    it('pass their unit tests', () => {
      tool('go', ['test', './serve'], 'raft');
    });

    // This compiles all dependencies of the libraries.
    if (EVERY) {
      it('pass go vet', () => {
        for (const module of ['raft', 'load']) tool('go', ['vet', './...'], module);
      });
    }

    for (const name of PEER_NAMES) {
      itSlow(`serve every load, and appear in the report: ${name}`, async function () {
        const is_missing = name === 'zookeeper' && !existsSync(ZOOKEEPER_JAR);
        skipIf(this, is_missing ? 'this needs libzookeeper-java' : undefined);
        const text = await readFile(await bench(['peers'], name), 'utf8');
        const [, , systems = [], rates = [], servers = []] = tables(text).map((table) => table.slice(2));
        expect(systems[0]?.[1]).to.include('--app-on all');
        expect(systems[1]?.[1]).to.match(/\d\.\d+\.\d/);
        expect([rates.length, servers.length]).to.deep.equal([LOADS.length, LOADS.length]);
        for (const cells of [...rates, ...servers]) expect(cells.slice(2).join()).to.match(/^[\d,.]+$/);
      });
    }
  });
});
