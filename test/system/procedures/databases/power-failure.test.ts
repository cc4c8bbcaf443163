/**
 * Applications with real database engines through power failures. Each data directory and each database is on its
 * own ext4 image, and continues from a copy that has only the blocks that had reached the device.
 */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { whyUnavailable } from '../../../keep/capture/file-systems.js';
import { GO, runTool } from '../../../project/clients/native.js';
import { readText } from '../../../project/docs/markdown.js';
import { useClusters } from '../../../support/cluster-hooks.js';
import type { TestNode } from '../../../support/cluster.js';
import { FAULTS_TIMEOUT_MS } from '../../../support/depth.js';
import { substitute } from '../../../support/patterns.js';
import { eventually, PROJECT } from '../../../support/process.js';
import { itSlowUnless, lacksPrograms, lacksRoot } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { NODE_BANK, nodeAdapterBank, PYTHON_BANK, pythonAdapterBank } from './adapter-banks.js';
import { backgroundProgram, bank } from './applications.js';
import { BANK_CLUSTER, BankSite } from './bank-site.js';

const IMAGE_BYTES = 128 * 2 ** 20;

/** The nodes that lose power in each round. */
const ROUNDS = [[0, 1, 2], [0], [1, 2], [0, 1, 2], [2], [0, 1, 2]];

const BBOLT = 'go.etcd.io/bbolt@v1.4.3';

/** Like the bank on bbolt. Its commits are not flushed, so a power failure undoes some. */
const SQLITE = substitute(
  backgroundProgram(),
  ['journal_mode = wal")', 'journal_mode = wal")\ndb.execute("pragma synchronous = normal")'],
  ['later(name, request.time_ms + 365 * 86_400_000)', 'later(str(request.entry), request.time_ms + 1500)'],
  [
    '"delete from balances where name = ?", (name,)',
    `"insert into balances values ('fired', 1) on conflict do update set amount = amount + 1"`,
  ],
);

const COUNT_ALARM = `"insert into balances values ('fired', 1) on conflict do update set amount = amount + 1"`;

const PYTHON_ADAPTER = substitute(
  PYTHON_BANK,
  ['later(name, request.time_ms + 365 * 86_400_000)', 'later(str(request.entry), request.time_ms + 1500)'],
  ['"delete from balances where name = ?", (name,)', COUNT_ALARM],
);

const NODE_ADAPTER = substitute(
  NODE_BANK,
  ['later(name, request.time_ms + 365 * 86_400_000)', 'later(String(request.entry), request.time_ms + 1500)'],
  ['"delete from balances where name = ?").run(name)', `${COUNT_ALARM}).run()`],
);

const SQLITE_TOTALS = `
import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
print(*(amount for (amount,) in db.execute("select amount from balances order by name")))`;

function run(file: string, ...args: string[]): void {
  execFileSync(file, args, { stdio: 'pipe' });
}

/** A directory on its own file system. */
class Volume {
  readonly #image: string;

  /** Retains the directory's contents. */
  constructor(private readonly path: string) {
    this.#image = `${path}.image`;
    fs.mkdirSync(path, { recursive: true });
    fs.writeFileSync(this.#image, '');
    fs.truncateSync(this.#image, IMAGE_BYTES);
    run('mkfs.ext4', '-q', '-d', path, this.#image);
    this.#mount();
  }

  #mount(): void {
    run('mount', '-o', 'loop', this.#image, this.path);
  }

  /** Call when the processes that use it have been killed. */
  losePower(): void {
    const copy = `${this.#image}.after`;
    run('cp', '--sparse=always', this.#image, copy);
    this.unmount();
    fs.renameSync(copy, this.#image);
    this.#mount();
  }

  unmount(): void {
    run('umount', '--lazy', this.path);
  }
}

describe('applications whose commits the node chooses, through power failures', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const volumes = new Map<TestNode, readonly Volume[]>();

  // This precedes the removal of the cluster's directory.
  afterEach(() => {
    for (const volume of [...volumes.values()].flat()) volume.unmount();
    volumes.clear();
  });

  const cluster = useClusters();
  const directory = useTempDirectory();
  const cannot_mount = lacksRoot() ?? whyUnavailable('ext4');

  async function losePower(node: TestNode): Promise<void> {
    const { app } = (await node.status()) ?? {};
    const pid = app !== undefined && 'pid' in app ? app.pid : undefined;
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
    await node.kill();
  }

  /** `totals` prints the balance and the number of alarms in a database that is not in use, given its path. */
  async function survive(
    command: string,
    totals: readonly [string, ...string[]],
    app = bank(SQLITE),
  ): Promise<void> {
    const flags = ['--app-on', 'all', '--app-version', '1', '--snapshot-log-bytes', '65536'];
    const site = new BankSite(await cluster({ ...BANK_CLUSTER, app: command, flags }), app);
    for (const node of site.members) {
      site.install(node, site.app.files);
      volumes.set(node, [new Volume(node.directory), new Volume(site.directoryOf(node))]);
    }
    await Promise.all(site.members.map((node) => site.start(node)));
    await site.underLoad(async () => {
      for (const round of ROUNDS) {
        for (const node of site.members) await site.untilReady(node);
        const goal = site.balance + 2_000;
        await eventually('further deposits', () => site.balance >= goal || undefined);
        const nodes = round.map((i) => site.members[i]!);
        await Promise.all(nodes.map(losePower));
        for (const volume of nodes.flatMap((node) => volumes.get(node) ?? [])) volume.losePower();
        await Promise.all(nodes.map((node) => site.start(node)));
      }
    });
    for (const node of site.members) await site.untilReady(node);
    await (await site.cluster.leader()).until('the last alarm', ({ alarms }) => alarms?.open === 0);
    await site.cluster.settled();
    await Promise.all(site.members.map((node) => site.stop(node)));
    for (const node of site.members) {
      const [file, ...args] = totals;
      const found = execFileSync(file, [...args, site.databaseOf(node)], {
        cwd: site.directoryOf(node),
        encoding: 'utf8',
      });
      expect(found.trim(), node.name).to.equal(`${site.balance} ${site.balance / 10}`);
    }
  }

  itSlowUnless(cannot_mount ?? lacksPrograms('python3'))(
    'SQLite applies each deposit and each alarm once',
    () => survive('python3 -B app.py', ['python3', '-c', SQLITE_TOTALS]),
  );

  itSlowUnless(cannot_mount ?? lacksPrograms('python3'))('the adapter in Python does the same', () =>
    survive('python3 -B app.py', ['python3', '-c', SQLITE_TOTALS], pythonAdapterBank(PYTHON_ADAPTER)),
  );

  itSlowUnless(cannot_mount ?? lacksPrograms('python3'))('the adapter in TypeScript does the same', () =>
    survive('node app.mjs', ['python3', '-c', SQLITE_TOTALS], nodeAdapterBank(NODE_ADAPTER)),
  );

  itSlowUnless(cannot_mount ?? lacksPrograms('go'))('bbolt applies each deposit and each alarm once', () => {
    const program = join(directory(), 'bank');
    const module = `module bank\n\ngo 1.27\n\nrequire paxosd v0.1.0\n\nreplace paxosd => ${PROJECT}clients/go\n`;
    fs.writeFileSync(join(directory(), 'go.mod'), module);
    fs.writeFileSync(
      join(directory(), 'main.go'),
      readText('test/system/procedures/databases/bbolt_bank.go'),
    );
    const build = { ...GO, env: { ...GO.env, GOFLAGS: '-buildvcs=false -mod=mod' } };
    runTool(build, ['get', BBOLT], directory());
    runTool(build, ['build', '-o', program, '.'], directory());
    return survive(program, [program, 'totals']);
  });
});
