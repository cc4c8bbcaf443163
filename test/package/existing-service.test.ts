import { copyFileSync } from 'node:fs';
import { expect } from 'chai';
import { codeBlocks, readText } from '../docs/markdown.js';
import { PROJECT } from '../support/process.js';
import { buildPackages, describeSystems, prepare, useSite, type System } from './systems/systems.js';

/** Follows docs/existing-service.md and the commands that `config derive` prints, for services that Debian packages. */

const JOIN = '--join 10.0.0.1:7001,10.0.0.2:7001,10.0.0.3:7001';
const WRITES = 5;

interface Example {
  readonly title: string;
  /** The argument of `config derive`, and the instance name that results. */
  readonly target: string;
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

const EXAMPLES: readonly Example[] = [
  {
    title: 'Radicale',
    target: 'radicale',
    name: 'radicale',
    port: 5232,
    install: `sed -i 's/^type = remote_user/type = none/' /etc/radicale/config
      mkdir -p /etc/systemd/system/radicale.service.d
      printf '[Service]\\nEnvironment=SMTP=hunter2\\nEnvironmentFile=-/etc/absent\\n' > /etc/systemd/system/radicale.service.d/local.conf
      systemctl daemon-reload`,
    start: 'chown radicale: /var/lib/radicale/collections && systemctl start radicale',
    expected: ['keep: /var/lib/radicale/collections/', '[5232=http]', 'EnvironmentFile=-/etc/absent', 'SMTP'],
    write: (port, id) => `${CURL} --request MKCALENDAR 127.0.0.1:${port}/ann/${id}/`,
    list: (port) => `${CURL} --request PROPFIND --header 'Depth: 1' 127.0.0.1:${port}/ann/`,
  },
  {
    title: 'Redis, by the pid of its unit',
    target: '$(systemctl show --value --property MainPID redis-server)',
    name: 'redis-server',
    port: 6379,
    install: `systemctl start redis-server
      ${codeBlocks(readText('docs/existing-service.md'), 'sh').find((block) => block.includes('appendfsync'))}
      until redis-cli INFO persistence | grep aof_rewrite_in_progress:0; do sleep 0.1; done`,
    expected: ['keep: /var/lib/redis/', '[6379=tcp]', 'Redis saves later by default'],
    write: (port, id) => `redis-cli -p ${port} SET ${id} 1 | grep OK`,
    list: (port) => `redis-cli -p ${port} KEYS '*'`,
  },
  {
    title: 'PostgreSQL',
    target: 'postgresql@15-main',
    name: 'postgresql-15-main',
    port: 5432,
    install: 'systemctl start postgresql@15-main',
    start: `runuser -u postgres -- psql --command "ALTER ROLE postgres PASSWORD 'hunter2'; CREATE TABLE notes (id text)"`,
    edit: '/^decide-ExecStart:/d',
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
    check: `grep -zxF '${VARIABLE}' /proc/$(systemctl show --value --property MainPID paxosd@python3)/environ`,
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

  /** Creates the files, and returns the three printed scripts. */
  async function derive({ target, name, expected, edit = '' }: Example): Promise<string[]> {
    const command = `paxosd config derive ${target} ${JOIN} --probe`;
    const preview = await source.run(command);
    expect(await source.run(`find /etc -path '*paxosd*${name}*'`)).to.equal('');
    const output = await source.run(`${command} --write`);
    for (const text of expected) expect(output).to.include(text);
    expect(preview + output).not.to.include('hunter2');
    await source.run(`sed -i -e '${edit}' /etc/paxosd/${name}.yaml`);
    return output.match(/(^ {2}\S.*\n)+/gm) ?? [];
  }

  async function awaitReadiness(): Promise<void> {
    for (const system of systems) await system.until('curl --fail 127.0.0.1:8001/readyz');
  }

  for (const example of EXAMPLES) {
    it(`replicates ${example.title}, and loses no write in a power failure of the primary`, async () => {
      const { name, port, install, start = '', write, list, check = '' } = example;
      const proxy_port = port + 10_000;
      await Promise.all(systems.map((system) => system.run(install)));
      await source.run(start);
      await source.until(write(port, 'original'));

      const [on_source, on_others, verify] = await derive(example);
      await source.run(on_source!);
      await source.until(list(proxy_port), 'original');
      await Promise.all(others.map((system) => system.run(on_others!)));
      await source.until(verify!, 'the cluster tolerates 1 failure');
      await awaitReadiness();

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
