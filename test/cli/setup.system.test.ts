import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { expect } from 'chai';
import type { StartFlags } from '../../src/cli/commands/start.js';
import { pathsFor } from '../../src/cli/derive/files.js';
import { preStartCommand } from '../../src/cli/derive/preparation.js';
import { serviceOf } from '../../src/cli/derive/service.js';
import { summaryOf } from '../../src/cli/setup/install.js';
import {
  installationOfProgram,
  installationOfService,
  type Choices,
  type Installation,
} from '../../src/cli/setup/installation.js';
import {
  missingFiles,
  originalUnit,
  portsInUse,
  stateOf,
  unsupportedDirectory,
  type Machine,
  type OriginalUnit,
} from '../../src/cli/setup/machine.js';
import { describeStep, planOf, type Purpose } from '../../src/cli/setup/plan.js';
import { obstacleIn, whyNotRunning } from '../../src/cli/setup/readiness.js';
import { decodeInstallation, encodeInstallation, requiredFiles } from '../../src/cli/setup/transfer.js';
import type { ShownView } from '../../src/cli/terminal/status-details.js';
import { initialise } from '../../src/index.js';
import { identityPath, journalPath } from '../../src/journal/segment.js';
import type { MemberView } from '../../src/server/monitoring/cluster-view.js';
import { archivePath } from '../system/integration/released-data/archives.js';
import { freePorts } from '../support/cluster-ports.js';
import { MAIN, unitWith } from './services.js';
import { run, useSandbox } from './support.js';

/** test/system/package runs the command itself, under systemd. */

const PEER = { address: '10.0.0.2', port: '7001' };
const PATHS = pathsFor('shop');

const CHOICES: Choices = {
  join: [{ address: '10.0.0.1', port: '7001' }, PEER],
  keep: '/srv/shop/app/data',
  settings: [
    { name: 'run', value: './shop', evidence: '' },
    { name: 'keep', value: '/srv/shop/app/data/', evidence: '' },
    { name: 'front', value: ['0.0.0.0:8002=3000'], evidence: '' },
    { name: 'front-mode', value: ['http'], evidence: '' },
  ],
  proxy_ports: [8002],
  omit: [],
};

const PROGRAM = installationOfProgram('shop', CHOICES, [8001]);

const KEY = { path: PATHS.key, mode: 0o600, text: 'hunter2', shown: '' };
const SERVICE: Installation = { ...PROGRAM, directories: [], replaces: 'shop.service' };

const NEW_MACHINE: Machine = {
  files: new Map(),
  owners: new Map(),
  users: new Set(),
  has_group: false,
  is_unreachable: false,
  data_directory: 'empty',
  keep: CHOICES.keep,
  is_keep_empty: false,
  is_enabled: false,
  original: undefined,
  original_ports: [],
  peers: [PEER],
  running_peers: [],
  obstacles: [],
};

const RUNNING: OriginalUnit = {
  id: 'shop.service',
  is_running: true,
  is_local: false,
  link: undefined,
  is_retired: false,
  dependents: [],
  starters: [],
};
const WITH_SERVICE = { users: new Set(['shop']), original: RUNNING };
const WITH_FILES = { files: new Map(PROGRAM.files.map(({ path, text }) => [path, text])) };

const INIT = `paxosd init --config ${PATHS.config} --bootstrap`;
const SYNC = 'sync -f /etc /var/lib';
const START = ['systemctl daemon-reload', SYNC, 'systemctl start --no-block paxosd@shop'];
const ENABLE = ['systemctl enable paxosd@shop', ...START];
const ENABLE_WITH_HOME = ENABLE.map((step) => (step === SYNC ? `${SYNC} /srv/shop` : step));

function plan(purpose: Purpose, installation: Installation, machine: Partial<Machine> = {}): string[] {
  return planOf(purpose, installation, { ...NEW_MACHINE, ...machine }).map(describeStep);
}

/** Resolves to the error of `action`, without its line breaks. */
function errorOf(action: () => unknown): Promise<string> {
  return Promise.resolve()
    .then(action)
    .then(
      () => expect.fail('there was no error'),
      (error: unknown) => String(error).replaceAll(/\s+/g, ' '),
    );
}

describe('paxosd setup', function () {
  this.timeout(60_000);
  const { path } = useSandbox();

  describe('plans', () => {
    it('the user, the directories, the files and the cluster of a new program', () => {
      expect(plan('create', PROGRAM, { owners: new Map([['/srv/shop', 'root']]) })).to.eql([
        'useradd --system --user-group --home-dir /srv/shop shop',
        'install -d -o shop -g shop -m 750 /srv/shop/app',
        'install -d -o shop -g shop -m 750 /srv/shop/app/data',
        'chown -R shop: /srv/shop/',
        `create ${PATHS.config}`,
        INIT,
        ...ENABLE_WITH_HOME,
      ]);
      expect(PROGRAM.files[0]!.text).to.include('http: 0.0.0.0:8003\n');
    });

    it('a drop-in for a directory outside /srv and a port below 1024', () => {
      const { files } = installationOfProgram(
        'shop',
        { ...CHOICES, keep: '/var/lib/shop', proxy_ports: [80] },
        [],
      );
      expect(files[1]!.text).to.include('ReadWritePaths=/var/lib/shop\n').and.include('CAP_NET_BIND_SERVICE');
    });

    it('a new owner for an empty replicated directory', () => {
      const keep = '/var/lib/shop';
      const machine = { keep, is_keep_empty: true, owners: new Map([[keep, 'root']]) };
      expect(plan('create', installationOfProgram('shop', { ...CHOICES, keep }, []), machine)).to.include(
        `install -d -o shop -g shop -m 750 ${keep}`,
      );
    });

    it('the retirement of a service before its cluster exists', () => {
      expect(plan('create', SERVICE, WITH_SERVICE)).to.eql([
        `create ${PATHS.config}`,
        "run the node's checks as its user, in the sandbox of paxosd@shop",
        'systemctl stop shop.service',
        'systemctl mask shop.service',
        SYNC,
        INIT,
        ...ENABLE,
      ]);
      const local = { ...WITH_SERVICE, original: { ...RUNNING, is_local: true } };
      expect(plan('create', SERVICE, local)).to.include('systemctl disable shop.service');
      const linked = { ...local, original: { ...local.original, link: '/opt/shop.service' } };
      expect(plan('create', SERVICE, linked).join()).to.include(
        'disable shop.service && ln -sfT /opt/shop.service',
      );
    });

    it('no cluster on a further machine, and the configuration as the last file', () => {
      const steps = plan('join', { ...PROGRAM, files: [...PROGRAM.files, KEY] }, { running_peers: [PEER] });
      expect(steps.slice(-ENABLE.length - 2)).to.eql([
        `create ${PATHS.key}`,
        `create ${PATHS.config}`,
        ...ENABLE_WITH_HOME,
      ]);
    });

    it('only the remaining steps after an interruption', () => {
      const stopped = { ...RUNNING, is_running: false, is_retired: true };
      const retired = { ...WITH_SERVICE, ...WITH_FILES, original: stopped };
      expect(plan('create', SERVICE, retired)).to.eql([SYNC, INIT, ...ENABLE]);
      expect(plan('create', SERVICE, { ...retired, data_directory: 'initialized' })).to.eql(ENABLE);
      const files = new Map([[PATHS.config, `# Another pid.\n${PROGRAM.files[0]!.text}`]]);
      const complete = { files, data_directory: 'initialized', is_enabled: true } as const;
      expect(plan('create', PROGRAM, complete)).to.eql(START);
    });
  });

  describe('refuses', () => {
    const outside = installationOfProgram('shop', { ...CHOICES, keep: '/var/lib/shop' }, []);
    const cases: readonly (readonly [string, Purpose, Installation, Partial<Machine>])[] = [
      ['exists with other contents', 'create', PROGRAM, { files: new Map([[PATHS.config, 'run: other\n']]) }],
      ['would create a second cluster', 'create', PROGRAM, { running_peers: [PEER] }],
      ['No node responds over TCP at 10.0.0.2:7001', 'join', PROGRAM, {}],
      ['belongs to an earlier node', 'create', PROGRAM, { data_directory: 'initialized' }],
      ['is not the data directory of a node', 'create', PROGRAM, { data_directory: 'other-files' }],
      ['The group shop exists without such a user', 'create', PROGRAM, { has_group: true }],
      ['The user shop does not exist', 'join', SERVICE, { running_peers: [PEER] }],
      [
        '/var/lib/shop belongs to ann',
        'create',
        outside,
        { keep: '/var/lib/shop', owners: new Map([['/var/lib/shop', 'ann']]) },
      ],
      [
        'would stop with it: web.service',
        'create',
        SERVICE,
        { ...WITH_SERVICE, original: { ...RUNNING, dependents: ['web.service'] } },
      ],
      [
        'was put back into use',
        'create',
        SERVICE,
        { ...WITH_SERVICE, ...WITH_FILES, data_directory: 'initialized' },
      ],
      ['The program is missing', 'create', PROGRAM, { obstacles: ['The program is missing.'] }],
    ];
    for (const [text, ...inputs] of cases) {
      it(`a plan, with "${text}"`, async () => {
        expect(await errorOf(() => plan(...inputs)))
          .to.include(text)
          .and.include('Nothing was changed');
      });
    }

    // With the new key, the nodes of the earlier cluster would start again, and serve its outdated data.
    it("another cluster's key for an installed node, even after the node's own was moved away", async () => {
      const imported = { ...PROGRAM, files: [...PROGRAM.files, KEY] };
      const errorWith = (files: Machine['files']): Promise<string> =>
        errorOf(() => plan('join', imported, { files, data_directory: 'initialized' }));
      expect(await errorWith(WITH_FILES.files)).to.include(`${PATHS.key} is missing`);
      expect(await errorWith(new Map([...WITH_FILES.files, [PATHS.key, 'earlier']])))
        .to.include('systemctl disable --now paxosd@shop')
        .and.include(`move ${PATHS.data} away`);
    });

    it('a service that cannot be masked, while another unit would start it', async () => {
      const planFor = (directory: string, relations: Record<string, string>): string[] => {
        const properties = { FragmentPath: `${directory}/systemd/system/shop.service`, ...relations };
        return plan('create', SERVICE, {
          ...WITH_SERVICE,
          original: originalUnit('shop.service', properties),
        });
      };
      const relations = { WantedBy: 'multi-user.target web.service', TriggeredBy: 'shop.path' };
      expect(await errorOf(() => planFor('/etc', relations))).to.include('again: web.service, shop.path.');
      expect(planFor('/lib', relations)).to.include(INIT);
      expect(planFor('/etc', { WantedBy: 'multi-user.target' })).to.include(INIT);
    });

    it('a directory that the node would refuse after the service has stopped', () => {
      const flags = { dataDir: '', keep: ['/dev/'] };
      expect(unsupportedDirectory(flags, '/').join()).to.include('is a mount point inside /dev');
      expect(unsupportedDirectory({ ...flags, keepIgnore: ['*'] }, '/')).to.eql([]);
      expect(unsupportedDirectory({ ...flags, keep: [path('new/data/')] }, '/')).to.eql([]);
    });

    it('a directory that is shared, hidden or a file', async () => {
      const errorFor = (keep: string): Promise<string> =>
        errorOf(() => installationOfProgram('shop', { ...CHOICES, keep }, []));
      expect(await errorFor('/var/lib')).to.include('several programs');
      expect(await errorFor('/home/ann/shop')).to.include('sandbox');
      expect(await errorFor('/etc/passwd')).to.include('not a directory');
    });

    it('a service until each open question has its flag', async () => {
      const start_pre = [
        { words: ['/bin/a'], ignores_failure: false, expands_variables: true, is_privileged: false },
      ];
      const unit = {
        ...unitWith({ User: 'shop', ExecStartPre: '/bin/a', ExecStartPost: '/bin/b' }),
        start_pre,
      };
      const derive = (choices: Partial<Choices>): Promise<Installation> =>
        installationOfService(serviceOf({ ...MAIN, listeners: [] }, unit), {
          ...CHOICES,
          keep: path(),
          ...choices,
        });
      expect(await errorOf(() => derive({ keep: undefined, settings: [] })))
        .to.include('Add --keep')
        .and.include('Add --front')
        .and.include('--omit ExecStartPost');
      expect(await errorOf(() => derive({ omit: ['User'] }))).to.include('has no setting User that needs');
      const settings = [...CHOICES.settings, { name: 'pre-start', value: 'migrate', evidence: '' }];
      expect(await errorOf(() => derive({ settings, omit: ['ExecStartPost'] }))).to.include(
        '--omit ExecStartPre',
      );
      const { files } = await derive({ omit: ['ExecStartPost'] });
      expect(files[0]!.text).to.include('pre-start: ').and.not.include('FILL IN');
      expect(files[1]!.text).to.include('X-Replaces=shop.service\n');
    });

    // None of these reaches the checks of the machine, so the test is safe as root under systemd.
    for (const [words, text] of [
      ['../shop --export', 'not a valid name'],
      ['shop --join 7001', 'write shop.service'],
      ['shop --join 7001,7002 --app kvapp', 'List each machine once'],
      ['shop --join 7001,192.0.2.1:7001 --app kvapp', 'cannot reach the loopback address'],
      ['shop --join 7001 --run shop --keep data', 'absolute path'],
      ['shop --import - --app kvapp', 'cannot be used with'],
      ['shop --import /etc/passwd', 'is not the complete output'],
    ] as const) {
      it(`the arguments ${words}`, async () => {
        const { code, stderr } = await run('setup', ...words.split(' '));
        expect(stderr).to.include(text);
        expect(code).to.equal(2);
      });
    }
  });

  for (const format of [1, 2, 3]) {
    it(`imports every file of an export in format ${format}`, () => {
      const text = readFileSync(archivePath(`export-${format}.json`), 'utf8');
      const { paxosd_setup, files } = JSON.parse(text) as { paxosd_setup: number; files: object[] };
      expect(paxosd_setup).to.equal(format);
      expect(decodeInstallation('shop', text).files).to.eql(files.map((file) => ({ ...file, shown: '' })));
    });
  }

  it('imports only a complete export of the same name, and never quotes it', async () => {
    const files = [
      ...PROGRAM.files.map(({ path: at, mode, text }) => ({ path: at, mode, text, shown: '' })),
      KEY,
    ];
    const installation = { ...SERVICE, files };
    const text = encodeInstallation(installation);
    expect(decodeInstallation('shop', text)).to.eql(installation);
    const withFile = (at: string): string =>
      encodeInstallation({ ...SERVICE, files: [...files, { ...KEY, path: at }] });
    for (const [input, expected] of [
      ['', 'is empty'],
      [text.slice(0, -10), 'not the complete output'],
      [encodeInstallation(SERVICE), 'not the complete output'],
      [withFile('/etc/paxosd/other.key'), 'not the complete output'],
      [withFile('/etc/systemd/system/paxosd@shop.service.d/../other.conf'), 'not the complete output'],
      [encodeInstallation({ ...installation, name: 'other' }), 'is not for shop'],
      [text.replace('"paxosd_setup":3', '"paxosd_setup":4'), 'later release'],
    ] as const) {
      expect(await errorOf(() => decodeInstallation('shop', input)))
        .to.include(expected)
        .and.not.include('hunter2');
    }
  });

  it('continues after an interrupted initialization, but not on a journal with records', async () => {
    const directory = path('node');
    await initialise(directory, { self: PEER, agents: [PEER] });
    expect(await stateOf(directory)).to.equal('initialized');
    rmSync(identityPath(directory));
    expect(await stateOf(directory)).to.equal('empty');
    const segment = `${journalPath(directory)}/${readdirSync(journalPath(directory))[0]}`;
    writeFileSync(segment, 'header\nrecord\n');
    expect(await stateOf(directory)).to.equal('other-files');
  });

  it('warns before it enables a node whose program may have run without it', () => {
    const installed = { ...NEW_MACHINE, data_directory: 'initialized' } as const;
    expect(summaryOf('create', installed)).to.include('are set aside');
    expect(summaryOf('create', { ...installed, is_enabled: true })).to.not.include('set aside');
  });

  it("requires the scripts of a service's ExecStartPre on the other machines", () => {
    writeFileSync(path('my script'), '');
    const command = { ignores_failure: false, expands_variables: true, is_privileged: false };
    const preStart = preStartCommand([{ ...command, words: [path('my script'), '$MODE'] }]);
    const flags = { dataDir: '', preStart, run: `sh -c "shop # it's a comment"` };
    expect(requiredFiles(flags, path())).to.include(path('my script'));
  });

  it('names a missing program or file, unless it is replicated', async () => {
    mkdirSync(path('data'));
    const installation = { ...PROGRAM, working_directory: path(), required_files: [path('shop.py')] };
    const missing = (command: string): Promise<string[]> =>
      missingFiles(installation, { dataDir: '', run: command, keep: [path('data')] });
    expect((await missing('./absent')).join())
      .to.include('program is missing')
      .and.include('shop.py is missing');
    writeFileSync(path('shop.py'), '');
    expect(await missing('sh shop.py')).to.eql([]);
    expect(await missing('data/shop')).to.eql([]);
  });

  it("names a port that is in use, unless it is the replaced service's", async () => {
    const server = createServer();
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const [node, listen] = (await freePorts(2)).map((free) => ({ address: '127.0.0.1', port: `${free}` }));
    const flags: StartFlags = { dataDir: '', front: [{ listen: listen!, port }] };
    try {
      expect((await portsInUse(node!, flags, undefined)).join()).to.include(
        'If the program is running, stop it',
      );
      expect(await portsInUse(node!, flags, [port])).to.eql([]);
      const used = { ...node!, port: `${port}` };
      expect(await portsInUse(node!, { ...flags, front: [{ listen: used, port: 1 }] }, [port])).to.eql([]);
      expect((await portsInUse(used, flags, [port])).join()).to.include(`another process uses port ${port}`);
    } finally {
      server.close();
    }
  });

  it('waits for a ready voter with working links and a running program', () => {
    const self = { id: 2, address: '10.0.0.2:7001', role: 'voter', report: { ready: true } } as MemberView;
    const obstacle = (changes: object, tcp_only: MemberView[] = []): string | undefined =>
      obstacleIn(
        { asked: 2, members: [self], troubles: [], kept: { member: 1 }, ...changes } as unknown as ShownView,
        tcp_only,
      );
    const alone = {
      members: [{ ...self, report: { ready: false } }],
      troubles: [{ code: 'awaiting-voter' }],
    };
    expect(obstacle(alone), 'the first machine of several').to.equal(undefined);
    const troubles = (code: string): object[] => [{ code, text: code, advice: '' }];
    expect(obstacle({ troubles: troubles('disk-slow') })).to.equal(undefined);
    expect(obstacle({ troubles: troubles('link-broken') })).to.include('link-broken');
    expect(obstacle({ kept: { member: null }, troubles: troubles('program-stopped') })).to.include(
      'program-stopped',
    );
    expect(obstacle({ members: [{ ...self, role: 'joining' }] })).to.include('not a voter');
    expect(obstacle({ members: [{ ...self, report: { ready: false } }] })).to.include('not ready');
    expect(obstacle({}, [{ ...self, address: '10.0.0.1:7001' }])).to.include(
      'No UDP datagram arrives from 10.0.0.1',
    );
  });

  it('stops waiting for a unit that fails, restarts or is skipped', () => {
    expect(whyNotRunning({ ActiveState: 'inactive', Job: '7', NRestarts: '0' }, 0)).to.equal(undefined);
    expect(whyNotRunning({ ActiveState: 'active', NRestarts: '3' }, 3)).to.equal(undefined);
    expect(whyNotRunning({ ActiveState: 'activating', Job: '7', NRestarts: '4' }, 3)).to.include(
      'restarting',
    );
    expect(whyNotRunning({ ActiveState: 'failed', ExecMainStatus: '2' }, 0)).to.include('status 2');
    expect(whyNotRunning({ ActiveState: 'inactive' }, 0)).to.include('condition');
  });
});
