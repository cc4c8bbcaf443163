import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, open, rm, symlink, truncate, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { KvStore } from '../../../../clients/typescript/index.js';
import {
  AppVersions,
  OWN_VERSIONS,
  type AppVersion,
} from '../../../../src/app/runtime/runner/app-version.js';

/** Texts by name; a number is the size of a file that holds nothing else. */
type Files = Readonly<Record<string, string | number>>;

const BANK: Files = { 'bank.py': 'import rules', 'rules.py': 'LIMIT = 9999', 'lib/fees.py': 'FEE = 1' };

describe('the version of an application', () => {
  let top: string;
  let folders = 0;

  before(async () => {
    top = await mkdtemp(join(tmpdir(), 'app-version-'));
    await write(join(top, 'bin'), {
      python3: '\x7fELF 3',
      java: '\x7fELF j',
      sudo: '\x7fELF s',
      bank: '\x7fELF b',
    });
  });

  after(() => rm(top, { recursive: true, force: true }));

  async function write(folder: string, files: Files): Promise<void> {
    for (const [name, text] of Object.entries(files)) {
      const path = join(folder, name);
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, typeof text === 'string' ? text : '', { encoding: 'latin1', mode: 0o755 });
      if (typeof text === 'number') await truncate(path, text);
    }
  }

  /** A new folder with these files, which are written one after the other. */
  async function folderOf(files: Files): Promise<string> {
    const folder = join(top, `folder-${folders++}`, 'app');
    await write(folder, files);
    return folder;
  }

  function versionsOf(folder: string, command: string): AppVersions {
    const env = { PATH: join(top, 'bin'), APP: folder };
    const ownCommands = { kvapp: [join(top, 'bin', 'node'), join(top, 'own', 'kvapp.js')] };
    return new AppVersions({ command, env, ownCommands, ownVersions: { kvapp: 'kvapp-7' } }, folder);
  }

  const find = (folder: string, command: string): Promise<AppVersion> => versionsOf(folder, command).find();

  /** The versions that a command has as its files change, each change beside the first files alone. */
  async function versions(command: string, files: Files, changes: readonly Files[]): Promise<string[]> {
    const found: string[] = [];
    for (const change of [{}, ...changes]) {
      const folder = await folderOf({ ...files, ...change });
      found.push((await find(folder, command.replaceAll('HERE', folder))).version);
    }
    return found;
  }

  async function expectSame(command: string, files: Files, changes: readonly Files[]): Promise<void> {
    const [first, ...others] = await versions(command, files, changes);
    expect(first).to.match(/^[0-9a-f]{8}$/);
    others.forEach((other, i) => expect(other, `${command}, ${JSON.stringify(changes[i])}`).to.equal(first));
  }

  async function expectOthers(command: string, files: Files, changes: readonly Files[]): Promise<void> {
    const found = await versions(command, files, changes);
    expect(new Set(found), command).to.have.lengthOf(changes.length + 1);
  }

  it('is the same for the same files in any folder, whenever and in whatever order they came', async () => {
    for (const command of [
      'python3 bank.py',
      'python3 HERE/bank.py --limit 1',
      'python3 .',
      "sh -c 'cd HERE && exec python3 bank.py'",
      'java -cp lib:. Bank',
    ]) {
      const files = { ...BANK, 'Bank.class': 'x', 'lib/a.jar': 'y' };
      const folder = await folderOf(files);
      const other = await folderOf(Object.fromEntries(Object.entries(files).reverse()));
      await utimes(join(other, 'rules.py'), 1, 1);
      const found = await Promise.all(
        [folder, other].map((each) => find(each, command.replaceAll('HERE', each))),
      );
      expect(found[0], command).to.deep.equal(found[1]);
      expect(found[0], command).not.to.have.property('note');
    }
  });

  it('changes with each text of the program’s kind beside it and below, and with settings that are named', async () => {
    const changes: readonly Files[] = [
      { 'bank.py': 'import rules, fees' },
      { 'rules.py': 'LIMIT = 1000' },
      { 'lib/fees.py': 'FEE = 2' },
      { 'new.py': '' },
    ];
    for (const command of [
      'python3 bank.py',
      "sh -c 'ulimit -n 99; exec python3 bank.py'",
      'sudo -u kv python3 $APP/bank.py',
    ])
      await expectOthers(command, BANK, changes);
    for (const command of ['python3 bank.py --rules=rules.json', 'python3 bank.py rules.json'])
      await expectOthers(command, { ...BANK, 'rules.json': '{}' }, [{ 'rules.json': '[]' }]);
    await expectOthers('python3 shop', { 'shop/__main__.py': '', 'shop/fees.csv': '1' }, [
      { 'shop/fees.csv': '2' },
    ]);
    await expectOthers('./run.sh', { ...BANK, 'run.sh': 'exec python3 bank.py' }, changes);
    await expectOthers('./bank', { ...BANK, bank: '#!/usr/bin/env python3\n' }, changes);
  });

  it('changes with the words of the command', async () => {
    const folder = await folderOf({ ...BANK, 'shop.py': '' });
    const commands = ['python3 bank.py', 'python3 bank.py 1', 'python3 bank.py 2', 'python3 shop.py'];
    const found = await Promise.all(commands.map((command) => find(folder, command)));
    expect(new Set(found.map(({ version }) => version))).to.have.lengthOf(commands.length);
  });

  it('leaves out what is written while it runs, what is another’s, and what is hidden', async () => {
    await expectSame('python3 bank.py bank.db --log HERE/bank.log', BANK, [
      { 'bank.db': 'x', 'bank.log': 'y', 'notes.txt': 'z' },
      { 'node_modules/a/a.py': '', '.git/b.py': '', '.c.py': '', '__pycache__/d.py': '' },
      { 'venv/pyvenv.cfg': '', 'venv/lib/e.py': '' },
      { 'data/node-7001/identity.json': '', 'data/node-7001/f.py': '' },
    ]);
    // A folder without programs holds data; and who runs in a folder may write there.
    await expectSame('python3 bank.py --state state', { ...BANK, 'state/1': 'x' }, [{ 'state/1': 'y' }]);
    await expectSame('java -cp . Bank', { 'Bank.class': 'x' }, [{ 'balances.txt': 'x' }]);
  });

  it('is that of a binary, where no interpreter runs anything', async () => {
    const files = { hall: '\x7fELF hall' };
    for (const command of ['./hall', 'HERE/hall', 'sudo -u kv ./hall 7', "sh -c 'ulimit -n 9; exec ./hall'"])
      await expectOthers(command, files, [{ hall: '\x7fELF other' }]);
    await expectOthers('./hall hall.json', { ...files, 'hall.json': '1' }, [
      { hall: '\x7fELF 2' },
      { 'hall.json': '3' },
    ]);
    await expectSame('./hall bank.py', { ...files, ...BANK }, [{ hall: '\x7fELF other' }]);
    const folder = await folderOf({});
    const before = await find(folder, 'bank');
    await write(join(top, 'bin'), { bank: '\x7fELF c' });
    const after = await find(folder, 'bank');
    expect(after).not.to.have.property('note');
    expect(after.version).not.to.equal(before.version);
  });

  it('has to be given by hand where no file is named', async () => {
    const folder = await folderOf(BANK);
    for (const command of [
      'python3 -m bank',
      'java Bank',
      "sh -c 'exec python3 -m bank'",
      'sudo python3 -c 1',
      'nothing',
    ]) {
      const { version, note } = await find(folder, command);
      expect(version).to.match(/^[0-9a-f]{8}$/);
      expect(note, command).to.match(/does not refer to a program file.*--app-version/);
    }
  });

  it('counts the file alone where too much lies around it, and says so', async () => {
    const crowded = await folderOf(BANK);
    await Promise.all(Array.from({ length: 2_001 }, (_, i) => symlink('bank.py', join(crowded, `${i}.py`))));
    for (const folder of [crowded, await folderOf({ ...BANK, 'large.py': 65 * 2 ** 20 })]) {
      const first = await find(folder, 'python3 bank.py');
      expect(first.note).to.match(/too many files near .*bank\.py .*--app-version/);
      await write(folder, { 'rules.py': 'LIMIT = 1' });
      expect(await find(folder, 'python3 bank.py')).to.deep.equal(first);
      await write(folder, { 'bank.py': '' });
      expect((await find(folder, 'python3 bank.py')).version).to.not.equal(first.version);
    }
  });

  it('takes a long file by its beginning, its end and its length', async () => {
    const size = 70 * 2 ** 20;
    const folder = await folderOf({ hall: size });
    const found = new Set<string>();
    for (const change of [{}, { at: 0 }, { at: size - 4 }, { size: size + 1 }]) {
      await write(folder, { hall: change.size ?? size });
      const file = await open(join(folder, 'hall'), 'r+');
      await file.write('\x7fELF', 0, 'latin1');
      if (change.at !== undefined) await file.write('\x7fELF!', change.at, 'latin1');
      await file.close();
      found.add((await find(folder, './hall')).version);
    }
    expect(found).to.have.lengthOf(4);
  });

  it('notices each change when it is asked again, and follows links', async () => {
    const folder = await folderOf(BANK);
    await symlink(folder, join(folder, 'lib', 'loop'));
    await symlink(join(folder, 'bank.py'), join(top, 'linked.py'));
    const all = versionsOf(folder, `python3 ${join(top, 'linked.py')}`);
    const first = await all.find();
    expect(await all.find()).to.deep.equal(first);
    await write(folder, { 'rules.py': 'LIMIT = 9998' });
    expect(await all.find()).to.not.deep.equal(first);
    await write(folder, { 'rules.py': 'LIMIT = 9999' });
    expect(await all.find()).to.deep.equal(first);
  });

  it('is a constant for programs that come with paxosd, as long as their rules are the same', async () => {
    await write(join(top, 'own'), { 'kvapp.js': 'first' });
    const folder = await folderOf({});
    const commands = [
      'kvapp',
      'sudo -u kv kvapp',
      `node ${join(top, 'own', 'kvapp.js')}`,
      "sh -c 'exec kvapp'",
    ];
    for (const command of commands)
      expect(await find(folder, command), command).to.deep.equal({ version: 'kvapp-7' });

    const store = new KvStore();
    const values = ['put', 'get', 'del'].flatMap((op) => [
      '{}',
      `{"op":"${op}"}`,
      `{"op":"${op}","key":"a"}`,
      `{"op":"${op}","key":"a","value":"b\\u0001é"}`,
      op,
    ]);
    const answers = [...values, ...values].map((value) => [store.look(value), store.apply(value)]);
    const rules = createHash('sha256').update(JSON.stringify(answers)).digest('hex').slice(0, 8);
    expect(
      { rules, version: OWN_VERSIONS.kvapp },
      'with other rules kvapp is of another version',
    ).to.deep.equal({
      rules: 'aa09c44c',
      version: 'kvapp-1',
    });
  });

  const venv = (at: string, ...packages: readonly string[]): Files => ({
    [`${at}/pyvenv.cfg`]: '',
    [`${at}/bin/python3`]: '\x7fELF 3',
    ...Object.fromEntries(
      packages.map((name) => [`${at}/lib/python3.11/site-packages/${name}.dist-info/RECORD`, '']),
    ),
  });
  const npm = (version: string, more = {}): Files => ({
    'node_modules/.package-lock.json': JSON.stringify({
      packages: { 'node_modules/fees': { version }, ...more },
    }),
  });

  it('changes with a lock file or an installed package', async () => {
    for (const [command, files, changes] of [
      [
        'python3 bank.py',
        BANK,
        [{ 'requirements.txt': 'a==1' }, { 'requirements.txt': 'a==2' }, { 'uv.lock': '' }],
      ],
      ['python3 bank.py', BANK, [venv('.venv', 'babel-2.11'), venv('.venv', 'babel-2.12')]],
      ['../env/bin/python3 bank.py', { ...BANK, ...venv('../env') }, [venv('../env', 'babel-2.12')]],
      ['node dist/bank.js', { 'dist/bank.js': '' }, [npm('1.0.0'), npm('1.0.1'), { 'yarn.lock': '' }]],
    ] as const)
      expect(new Set(await versions(command, files, changes)).size, command).to.equal(changes.length + 1);
  });

  it('ignores packages that differ between machines, and those of other languages', async () => {
    const python = [venv('.venv', 'babel-2.11', 'pip-23.0'), npm('1.0.0'), { 'Cargo.lock': '' }];
    const files = { ...BANK, ...venv('.venv', 'babel-2.11') };
    expect(new Set(await versions('python3 bank.py', files, python)).size).to.equal(1);
    const node = [npm('1.0.0', { 'node_modules/fsevents': { version: '2.0.0', optional: true } })];
    expect(new Set(await versions('node bank.js', { 'bank.js': '', ...npm('1.0.0') }, node)).size).to.equal(
      1,
    );
  });

  it('is also reported without the dependencies, as release 0.3.0 computed it', async () => {
    const { version } = await find(await folderOf(BANK), 'python3 bank.py');
    const locked = await find(await folderOf({ ...BANK, 'requirements.txt': 'a==1' }), 'python3 bank.py');
    expect(locked.dependencies?.version_without).to.equal(version);
  });
});
