import { copyFileSync } from 'node:fs';
import { expect } from 'chai';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import { PROJECT } from '../../support/process.js';
import { buildPackages, describeSystems, prepare, useSite, type System } from './systems/systems.js';

/** Follows docs/guides/existing-service.md, or the commands that `config derive` prints, for services that Debian packages. */

const JOIN = '--join 10.0.0.1:7001,10.0.0.2:7001,10.0.0.3:7001';
const SOURCE_FIRST = '--join 10.0.0.2:7001,10.0.0.1:7001,10.0.0.3:7001';
const WRITES = 5;
const PROXY_PORT_OFFSET = 10_000;

interface Example {
  readonly title: string;
  /** The argument of `paxosd setup` if it names a unit, and otherwise of `config derive`. */
  readonly target: string;
  /** The flag that `paxosd setup` asks for, and its value. */
  readonly decision?: readonly [flag: string, value: string];
  /** The instance name that results. */
  readonly name: string;
  readonly port: number;
  /** Runs on every machine, and `start` then on the one with the data. */
  readonly install: string;
  readonly start?: string;
  /** A `sed` script that fills in the settings that cannot be derived. */
  readonly edit?: string;
  readonly expected: readonly string[];
  readonly write: (port: number, id: string) => string;
  readonly list: (port: number) => string;
  /** Runs on a surviving machine after the failover. */
  readonly check?: string;
}

const CURL = 'curl --fail --silent --show-error --max-time 60 --user ann:any';
const psql = (port: number, sql: string): string =>
  `PGPASSWORD=hunter2 psql --host 127.0.0.1 --port ${port} --username postgres --command "${sql}"`;

/** Has every character that an environment file must escape. */
const VARIABLE = 'SMTP=hunter2 "$x" \\ `y` %i';

const guide = (text: string): string =>
  codeBlocks(readText('docs/guides/existing-service.md'), 'sh').find((block) => block.includes(text))!;

const EXAMPLES: readonly Example[] = [
  {
    // It cannot start without the directory that its ExecStartPre creates in /run.
    title: 'Mosquitto',
    target: 'mosquitto.service',
    decision: ['--keep', '/var/lib/mosquitto'],
    name: 'mosquitto',
    port: 1883,
    install: guide('autosave_interval'),
    expected: [':11883=1883', '&& /bin/chown <hidden> /run/mosquitto'],
    write: (port, id) => `mosquitto_pub -h 127.0.0.1 -p ${port} -q 1 --retain -t notes/${id} -m 1`,
    list: (port) => `mosquitto_sub -h 127.0.0.1 -p ${port} -v -t 'notes/#' -W 2 || [ $? = 27 ]`,
  },
  {
    title: 'Radicale',
    target: 'radicale.service',
    name: 'radicale',
    port: 5232,
    install: `sed -i 's/^type = remote_user/type = none/' /etc/radicale/config
      mkdir -p /etc/systemd/system/radicale.service.d
      printf '%s\\n' [Service] Environment=SMTP=hunter2 EnvironmentFile=-/etc/absent \\
        'ExecStartPre=+touch "/run/as root"' 'ExecStartPre=-false' 'ExecStartPre=test -n \${SMTP} -a -e "/run/as root"' \\
        > /etc/systemd/system/radicale.service.d/local.conf
      systemctl daemon-reload`,
    start: 'chown radicale: /var/lib/radicale/collections && systemctl start radicale',
    expected: [
      'keep: /var/lib/radicale/collections/',
      '[5232=http]',
      'EnvironmentFile=-/etc/absent',
      'run-environment',
      'SMTP',
    ],
    write: (port, id) => `${CURL} --request MKCALENDAR 127.0.0.1:${port}/ann/${id}/`,
    list: (port) => `${CURL} --request PROPFIND --header 'Depth: 1' 127.0.0.1:${port}/ann/`,
  },
  {
    title: 'Redis, by the pid of its unit',
    target: '$(systemctl show --value --property MainPID redis-server)',
    name: 'redis-server',
    port: 6379,
    install: `systemctl start redis-server
      ${guide('appendfsync')}
      until redis-cli INFO persistence | grep aof_rewrite_in_progress:0; do sleep 0.1; done`,
    expected: ['keep: /var/lib/redis/', ':16379=6379', 'Redis saves later by default'],
    write: (port, id) => `redis-cli -p ${port} SET ${id} 1 | grep OK`,
    list: (port) => `redis-cli -p ${port} KEYS '*'`,
  },
  {
    title: 'PostgreSQL',
    target: 'postgresql@15-main.service',
    decision: ['--omit', 'ExecStart'],
    name: 'postgresql-15-main',
    port: 5432,
    install: 'systemctl start postgresql@15-main',
    start: `runuser -u postgres -- psql --command "ALTER ROLE postgres PASSWORD 'hunter2'; CREATE TABLE notes (id text)"`,
    expected: ['keep: /var/lib/postgresql/15/main/', 'keep-ignore: [/postmaster.pid]', '.s.PGSQL.5432'],
    write: (port, id) => psql(port, `INSERT INTO notes VALUES ('${id}')`),
    list: (port) => psql(port, 'TABLE notes'),
  },
  {
    title: 'a process without a unit',
    target: '$(cat notes.pid)',
    name: 'python3',
    port: 8000,
    install: `useradd --system --user-group notes
      install -d -o notes /opt/notes/data
      cp /mnt/files/notes.py /opt/notes`,
    start: `cd /opt/notes
      env '${VARIABLE}' setpriv --reuid notes --regid notes --clear-groups python3 notes.py 8000 data/notes.db &>/dev/null </dev/null &
      echo $! > /root/notes.pid`,
    edit: 's|^keep:$|keep: /opt/notes/data/|',
    expected: ['which are unknown: keep.', '/opt/notes/data/', 'User=notes', 'started at boot'],
    write: (port, id) => `${CURL} --data text=${id} 127.0.0.1:${port}/`,
    list: (port) => `${CURL} 127.0.0.1:${port}/`,
    check: `grep -zxF '${VARIABLE}' /run/paxosd-python3.environment`,
  },
];

describeSystems('an existing service under systemd', () => {
  const site = useSite();
  let systems: System[];
  /** The machine with the data. It is not the first of the list. */
  let source: System;
  let others: System[];

  before(async () => {
    await prepare('services.img');
    await buildPackages();
    copyFileSync(`${PROJECT}examples/notes/notes.py`, `${site().files}/notes.py`);
    systems = await Promise.all([1, 2, 3].map((number) => site().boot(number, 'services.img')));
    source = systems[1]!;
    others = systems.filter((system) => system !== source);
    await Promise.all(systems.map((system) => system.run('dpkg --install /mnt/cache/packages/*.deb')));
  });

  it('explains a wrong unit, list or user', async () => {
    await source.run('systemctl start postgresql redis-server');
    for (const [command, message] of [
      ['paxosd config derive absent', 'does not exist'],
      ['paxosd config derive postgresql', 'Name a part: postgresql@15-main.service'],
      ['paxosd config derive redis --join 10.0.0.1:7001', 'including this one'],
      ['paxosd config derive redis --join 10.0.0.2:6379', 'is in use'],
      ['cd /; runuser -u radicale -- paxosd config derive redis', 'Run this as root'],
    ] as const) {
      expect((await source.attempt(command)).stderr).to.include(message);
    }
  });

  async function setUp({ target, decision, name, expected, list, port }: Example): Promise<void> {
    const command = `paxosd setup ${target} ${SOURCE_FIRST} --yes`;
    if (decision !== undefined) {
      const { code, stderr } = await source.attempt(command);
      expect(code, stderr).to.equal(2);
      expect(stderr).to.include(decision[0]);
      expect(await source.run(`find /etc -path '*paxosd*${name}*'`)).to.equal('');
    }
    const output = await source.run(`${command} ${decision?.join(' ') ?? ''}`);
    for (const text of expected) expect(output).to.include(text);
    expect(output).not.to.include('hunter2');
    expect(await source.run(list(port + PROXY_PORT_OFFSET))).to.include('original');
    const join = /^ {2}ssh .*/m.exec(output)![0];
    await Promise.all(others.map((system) => system.run(`${join} --yes`)));
    expect(await source.run(`${command} ${decision?.join(' ') ?? ''}`)).to.include('already installed');
  }

  async function setUpByHand({ target, name, expected, edit = '', list, port }: Example): Promise<void> {
    const command = `paxosd config derive ${target} ${JOIN} --probe`;
    const preview = await source.run(command);
    expect(await source.run(`find /etc -path '*paxosd*${name}*'`)).to.equal('');
    const output = await source.run(`${command} --write`);
    for (const text of expected) expect(output).to.include(text);
    expect(preview + output).not.to.include('hunter2');
    await source.run(`sed -i -e '${edit}' /etc/paxosd/${name}.yaml`);
    // The override, which precedes the commands, has indented lines too.
    const [on_source, on_others, verify] = output.match(/(^ {2}\S.*\n)+/gm)?.slice(-3) ?? [];
    await source.run(on_source!);
    await Promise.all(others.map((system) => system.run(on_others!)));
    await source.until(list(port + PROXY_PORT_OFFSET), 'original');
    await source.until(verify!, 'the cluster tolerates 1 failure');
  }

  async function awaitReadiness(): Promise<void> {
    for (const system of systems) await system.until('curl --fail 127.0.0.1:8001/readyz');
  }

  for (const example of EXAMPLES) {
    it(`replicates ${example.title}, and loses no write in reboots and a power failure of the primary`, async () => {
      const { target, name, port, install, start = '', write, list, check = '' } = example;
      const proxy_port = port + PROXY_PORT_OFFSET;
      await Promise.all(systems.map((system) => system.run(install)));
      await source.run(start);
      await source.until(write(port, 'original'));

      await (target.endsWith('.service') ? setUp(example) : setUpByHand(example));
      await awaitReadiness();

      // A reboot removes what only the original service had prepared.
      for (const system of others) {
        await system.reboot();
        await awaitReadiness();
      }

      const survivor = others[0]!;
      const ids = Array.from({ length: WRITES }, (_, i) => `write-${i}`);
      await source.run('curl --fail 127.0.0.1:8001/primary');
      await survivor.run(ids.map((id) => write(proxy_port, id)).join('\n'));
      await source.cutPower();
      await survivor.until(list(proxy_port), 'original');
      await survivor.run(`${write(proxy_port, 'later')}\n${check}`);

      // The original service must stay off, or it would occupy the program's port.
      await source.boot();
      await source.until(`paxosd move-program 1 --config /etc/paxosd/${name}.yaml`);
      await source.until(list(proxy_port), 'later');
      const contents = await source.run(list(proxy_port));
      for (const id of ['original', ...ids]) expect(contents).to.include(id);
      await Promise.all(systems.map((system) => system.run(`systemctl disable --now paxosd@${name}`)));
    });
  }
});
