import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  bootWithProbe,
  conditionsAt,
  DATA,
  PROBE,
  removeProbe,
  SETUP,
  startProbe,
  type Conditions,
} from './systems/probe.js';
import { describeSystems, useSite, type System } from './systems/systems.js';

/**
 * Starts a probe under systemd with a unit, and again after `paxosd setup`: on the first machine, on a second one
 * after a switchover, and there after a reboot. The runs may differ only in what the plan has named.
 */

const PACKAGED_UNITS = ['mosquitto', 'postgresql@', 'radicale', 'redis-server'];
const SEEDED_UNITS = 8;

/** These identify one run of a unit, so only their presence is compared. */
const RUN_VARIABLES = ['INVOCATION_ID', 'JOURNAL_STREAM', 'SYSTEMD_EXEC_PID'];

const LIMIT_SETTINGS: Readonly<Record<string, string>> = {
  'Max open files': 'LimitNOFILE',
  'Max core file size': 'LimitCORE',
  'Max processes': 'LimitNPROC',
};

/** Each of these would stop the node or its launcher. */
const VARIABLES_FILE = String.raw`LOG_LEVEL=WARNING
NODE_OPTIONS=--require=/missing.js
# A comment
  SPACED = two words
QUOTED="say \"hi\", it's \$HOME"
SINGLE='a\b
c'
CONTINUED=one\
two`;

/** A seeded unit has one line of each row. */
const CHOICES: readonly (readonly string[])[] = [
  ['', 'User=probe', 'User=root', 'User=probe\nGroup=redis\nSupplementaryGroups=adm'],
  ['', 'WorkingDirectory=~', `WorkingDirectory=${DATA}`, 'WorkingDirectory=-/opt'],
  ['', 'UMask=0077', 'UMask=0002'],
  ['', 'LimitNOFILE=512', 'LimitSTACK=4M\nLimitCORE=1M', 'LimitMEMLOCK=32K'],
  [
    '',
    'Environment="PATH=/opt/venv/bin"',
    String.raw`Environment="A=two words" 'B=say "hi"' C=100%% D=$x\\y E=\u00a0é HOME=/opt`,
    'Environment=A=1 \\\n\n# The directory for the socket\nRuntimeDirectory=probe',
  ],
  [
    '',
    'EnvironmentFile=/etc/default/probe',
    'EnvironmentFile=-/etc/absent\nEnvironmentFile=/etc/default/prob*',
  ],
  ['', 'UnsetEnvironment=LOGNAME A NOTIFY_SOCKET', 'PassEnvironment=FROM_MANAGER'],
  [
    '',
    'StateDirectory=probe\nLogsDirectory=probe',
    'NoNewPrivileges=yes\nPrivateTmp=yes',
    'Requires=absent.service',
  ],
  [
    `ExecStart=${PROBE}`,
    String.raw`ExecStart=${PROBE} "two words" "" '{"motd":"say \\"hi\\""}' "it's \\\\" 100%% %n "a\u00a0b" \;`,
    `ExecStart=${PROBE} $SPACED \${QUOTED} $$HOME last`,
    'ExecStart=python3 /opt/probe.py',
  ],
];

/** Returns the name by which the plan must mention each difference. */
function differences(before: Conditions, after: Conditions): string[] {
  const differing = (one: object, other: object): string[] =>
    Object.keys({ ...one, ...other }).filter(
      (name) => !isDeepStrictEqual(Reflect.get(one, name), Reflect.get(other, name)),
    );
  const isOfRun = (name: string): boolean =>
    RUN_VARIABLES.includes(name) && name in before.variables && name in after.variables;
  return [
    ...(before.arguments[0] === after.arguments[0] ? [] : ['zeroth argument']),
    ...differing(before.variables, after.variables).filter((name) => !isOfRun(name)),
    ...differing(before.limits, after.limits).map((name) => LIMIT_SETTINGS[name] ?? name),
  ];
}

/** `output` is that of the set-up. */
function expectSameConditions(before: Conditions, after: Conditions, output: string, where: string): void {
  const fixed = ({ rows, arguments: words, directory, identity, umask }: Conditions): unknown[] => [
    ...[rows, words.slice(1), directory, identity, umask],
  ];
  expect(fixed(after), where).to.eql(fixed(before));
  // The points at the top of the configuration end at its first empty line.
  const points = /^# Derived from.*\n(#.*\n)+/m.exec(output)![0].replaceAll(/\s*\n#\s+/g, ' ');
  for (const name of differences(before, after)) expect(points, where).to.match(new RegExp(`\\b${name}\\b`));
}

const SEEDED_ROWS = await fc.sample(fc.tuple(...CHOICES.map((lines) => fc.constantFrom(...lines))), {
  seed: 1,
  numRuns: SEEDED_UNITS,
});

describeSystems('a program after paxosd setup', () => {
  const site = useSite();
  let system: System;

  before(async () => {
    system = await bootWithProbe(site(), 1);
    await system.write('/etc/default/probe', VARIABLES_FILE);
    await system.run('chmod 600 /etc/default/probe; systemctl set-environment FROM_MANAGER=yes');
  });
  beforeEach(() => removeProbe(system));

  async function compare(settings: string): Promise<void> {
    await startProbe(system, settings);
    const before = await conditionsAt(system, '127.0.0.1:8000');
    const output = await system.run(SETUP);
    const after = await conditionsAt(system, '127.0.0.1:18000');
    expectSameConditions(before, after, output, settings);
    const of_node = await system.run(
      'cat /proc/$(systemctl show --value --property MainPID paxosd@probe)/environ',
    );
    expect(of_node).not.to.match(/(^|\0)(LOG_LEVEL|NODE_OPTIONS|A)=|venv/);
  }

  for (const unit of PACKAGED_UNITS) {
    it(`runs as it did with the settings of ${unit}.service`, async () => {
      const section = await system.run(
        `sed -n '/^\\[Service]/,/^\\[Install]/p' /lib/systemd/system/${unit}.service`,
      );
      // The probe takes the place of the commands, and does not notify systemd or fork.
      const settings = section.split('\n').filter((line) => !/^(\[|Exec|NoExec|Type=|PIDFile=)/.test(line));
      await compare([...settings, `ReadWritePaths=${DATA}`, `ExecStart=${PROBE}`].join('\n'));
    });
  }

  // The first units cover every line, whatever the seed selects.
  const covering = [0, 1, 2, 3].map((i) => CHOICES.map((lines) => lines[i % lines.length]));
  for (const [i, lines] of [...covering, ...SEEDED_ROWS].entries()) {
    it(`runs as it did with combination ${i + 1} of settings`, () => compare(lines.join('\n')));
  }

  it("gives its commands the variables, and applies a change of the unit's file at the next restart", async () => {
    const record = (prefix: string, file: string): string =>
      `ExecStartPre=${prefix}/bin/sh -c 'echo "$$0 $$LOG_LEVEL $$HOME $$RUNTIME_DIRECTORY $$(/bin/id -un)" > ${file}' \${SPACED}`;
    const recorded = (): Promise<string> => system.run('cat /run/probe/root /run/probe/user');
    const settings = [
      'User=probe',
      'RuntimeDirectory=probe',
      'Environment=PATH=/opt/venv/bin',
      'EnvironmentFile=/etc/default/probe',
    ];
    const commands = [record('+', '/run/probe/root'), record('', '/run/probe/user'), `ExecStart=${PROBE}`];
    await startProbe(system, [...settings, ...commands].join('\n'));
    const before = await recorded();
    await system.run(SETUP);
    expect(await recorded())
      .to.equal(before)
      .and.include('two words WARNING /opt/home /run/probe root');
    const exec = 'paxosd exec --config /etc/paxosd/probe.yaml -- /usr/bin/printenv LOG_LEVEL';
    expect(await system.run(exec)).to.equal('WARNING\n');
    expect(await system.run('paxosd setup probe --export')).to.include('"/etc/default/probe"]');
    await system.run('sed -i s/WARNING/ERROR/ /etc/default/probe; systemctl restart paxosd@probe');
    expect((await conditionsAt(system, '127.0.0.1:18000')).variables['LOG_LEVEL']).to.equal('ERROR');
  });
});

/** The settings of units whose variables come from files that only the first machine has, or that a boot removes. */
const CHANGING_FILES: Readonly<Record<string, string>> = {
  'an optional file in its data': `User=probe\nEnvironment=SPACED=default\nEnvironmentFile=-${DATA}/.env`,
  'a required file in its data, and a privileged command': `User=probe\nEnvironmentFile=${DATA}/.env
    ExecStartPre=+/bin/test -n \${SPACED}`,
  'a file that its own command generates': `User=probe\nRuntimeDirectory=probe\nEnvironmentFile=-/run/probe/env
    ExecStartPre=/bin/cp ${DATA}/.env /run/probe/env`,
  'a file in /etc that its command generates as root': `EnvironmentFile=-/etc/probe-generated
    ExecStartPre=/bin/sh -c 'cp ${DATA}/.env /etc/probe-generated'`,
  'a file that a privileged command generates': `User=probe\nEnvironmentFile=-/run/probe.env
    ExecStartPre=+/bin/cp /etc/default/probe /run/probe.env`,
  'a required wildcard and specifiers': `User=probe\nEnvironmentFile=/etc/default/prob*
    Environment=HOST=%H MACHINE=%m BOOT=%b UNIT=%n`,
};

/** No inspection can tell that the second machine will generate these files, which it lacks. */
const REPORTED_AS_MISSING = ['/etc/probe-generated', '/run/probe.env'];

describeSystems('a program on a second machine', () => {
  const site = useSite();
  let first: System;
  let second: System;
  const setUp = (flags = ''): Promise<string> => first.run(`${SETUP} --all ${flags} 2>&1`);

  before(async () => {
    first = await bootWithProbe(site(), 1);
    second = await bootWithProbe(site(), 2);
  });

  beforeEach(async () => {
    for (const system of [first, second]) {
      await removeProbe(system);
      await system.write('/etc/default/probe', VARIABLES_FILE);
    }
    await first.run(`install -d -o probe ${DATA}; install -o probe -m 600 /etc/default/probe ${DATA}/.env`);
  });

  /** The second machine has the unit, but neither its data nor the results of its commands. */
  async function install(settings: string): Promise<Conditions> {
    await startProbe(first, `${settings}\nExecStart=${PROBE}`);
    await second.run(
      'scp 10.0.0.1:/etc/systemd/system/probe.service /etc/systemd/system; systemctl daemon-reload',
    );
    return conditionsAt(first, '127.0.0.1:8000');
  }

  for (const [title, settings] of Object.entries(CHANGING_FILES)) {
    it(`runs as it did with ${title}, also after a reboot`, async () => {
      const before = await install(settings);
      expect(before.variables).to.include({ SPACED: 'two words' });
      const missing = REPORTED_AS_MISSING.find((path) => settings.includes(path));
      if (missing !== undefined) {
        const { stderr } = await first.attempt(`${SETUP} --all`);
        expect(stderr.replaceAll(/\s+/g, ' ')).to.include(`${missing} is missing`);
      }
      const output = await setUp(missing === undefined ? '' : '--accept-different-files');
      for (const where of ['after the switchover', 'after the reboot']) {
        await first.until('paxosd move-program 2 --config probe');
        await second.until('curl --fail 127.0.0.1:8001/primary');
        expectSameConditions(before, await conditionsAt(second, '127.0.0.1:18000'), output, where);
        if (where === 'after the switchover') await second.reboot();
      }
    });
  }

  it('is refused if that lacks an optional file, or has another program', async () => {
    await install('User=probe\nEnvironmentFile=-/etc/default/probe');
    await second.run("rm /etc/default/probe; echo '# Edited.' >> /opt/probe.py");
    const { stderr } = await first.attempt(`${SETUP} --all`);
    expect(stderr.replaceAll(/\s+/g, ' '))
      .to.match(/10\.0\.0\.2: .* \/opt\/probe.py has other contents, \/etc\/default\/probe is missing/)
      .and.include('Nothing was changed');
  });
});
