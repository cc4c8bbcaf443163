import { rejects } from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { split } from 'shlex';
import { joinCluster } from '../../../src/cli/commands/join.js';
import { ownAddress, withOwnFronts, type LocalNetwork } from '../../../src/cli/commands/own-address.js';
import { sharedStartFlags, startArguments } from '../../../src/cli/commands/start-line.js';
import { createProgram } from '../../../src/cli/program.js';
import { formatAddress, parseAddress } from '../../../src/index.js';
import type { MemberList } from '../../../src/cluster/members/member-list.js';
import { itSlow } from '../../support/depth.js';
import { freePorts } from '../../support/cluster-ports.js';
import { eventually, type Program } from '../../support/process.js';
import { run, useSandbox } from '../support.js';

describe('the address of a node that joins', () => {
  const HOSTS: Readonly<Record<string, string[]>> = {
    'db-1': ['10.0.0.1'],
    'db-2': ['10.0.0.2'],
    'db-9': [],
    debian: ['127.0.1.1'],
  };
  const network: LocalNetwork = {
    resolve: (host) => Promise.resolve(HOSTS[host] ?? [host]),
    hasAddress: (host) => Promise.resolve(['127.0.0.1', '172.17.0.1', '10.0.0.2'].includes(host)),
    sourceFor: (host) => Promise.resolve(host.startsWith('10.') ? '10.0.0.2' : undefined),
  };
  const at = (text: string) => parseAddress(text, 'test');

  async function chosen(join: string, listen?: string): Promise<string> {
    const flags = { join: join.split(',').map(at), ...(listen !== undefined && { listen: at(listen) }) };
    const own = await ownAddress(flags, network).catch(String);
    if (typeof own === 'string') return own;
    return `${formatAddress(own.self)} on ${formatAddress(own.listen)} via ${own.others.map(formatAddress).join()}`;
  }

  const CASES: readonly (readonly [join: string, listen: string | undefined, expected: string])[] = [
    ['10.0.0.1:7001,10.0.0.2:7002', undefined, '10.0.0.2:7002 on 10.0.0.2:7002 via 10.0.0.1:7001'],
    ['10.0.0.1:7005', undefined, '10.0.0.2:7005 on 10.0.0.2:7005 via 10.0.0.1:7005'],
    ['10.0.0.1:7005', '0.0.0.0:7006', '10.0.0.2:7006 on 0.0.0.0:7006 via 10.0.0.1:7005'],
    ['db-1:7001,db-2:7001,db-9:7001', '0.0.0.0:7001', 'db-2:7001 on 0.0.0.0:7001 via db-1:7001,db-9:7001'],
    ['db-1:7001,db-2:7001', '10.0.0.2:7001', '10.0.0.2:7001 on 10.0.0.2:7001 via db-1:7001'],
    ['debian:7001,db-1:7001', undefined, 'debian:7001 on 0.0.0.0:7001 via db-1:7001'],
    ['debian:7001,[2001:db8::1]:7001', undefined, 'debian:7001 on [::]:7001'],
    ['debian:7001', undefined, 'debian:7001 on debian:7001'],
    ['db-1:7001,db-9:7001', undefined, 'cannot resolve db-9, which may be this machine'],
    ['192.0.2.1:7001', undefined, 'there is no route to 192.0.2.1:7001'],
    ['127.0.0.1:7001,127.0.0.1:7002', undefined, 'are all on this machine'],
  ];
  for (const [join, listen, expected] of CASES) {
    it(`with --join ${join} and --listen ${listen ?? 'unset'}: ${expected}`, async () => {
      expect(await chosen(join, listen)).to.include(expected);
    });
  }

  for (const [join, host, expected] of [
    ['10.0.0.1:7001,10.0.0.2:7001', '10.0.0.1', '10.0.0.2'],
    ['db-1:7001,db-2:7001', 'db-2', 'db-2'],
    ['debian:7001,db-1:7001', 'debian', '10.0.0.2'],
    ['db-1:7001,db-2:7001', '10.0.0.100', '10.0.0.100'],
    ['127.0.0.1:7001,db-2:7001', '127.0.0.1', '127.0.0.1'],
  ] as const) {
    it(`with --join ${join}: a proxy on ${host} listens on ${expected}`, async () => {
      const flags = { join: join.split(',').map(at), front: [{ listen: at(`${host}:5222`), port: 5222 }] };
      expect((await withOwnFronts(flags, network)).front[0]!.listen).to.eql(at(`${expected}:5222`));
    });
  }
});

describe('the start command of a new member', () => {
  const flags = [
    '--data-dir=/d',
    '--http=10.0.0.1:8001',
    '--front=0.0.0.0:8090=8000',
    '--run=a b=c',
    '--insecure',
  ];
  const at = (address: string): string =>
    startArguments(flags, {
      id: 4,
      address: parseAddress(address, ''),
      model: parseAddress('10.0.0.1:7001', ''),
    }).join('|');

  it("has the leader's flags, with the addresses of the new machine", () => {
    expect(at('10.0.0.4:7001')).to.equal(
      '--join|10.0.0.1:7001|--listen|10.0.0.4:7001|--data-dir|/d|--http|10.0.0.4:8001|--front|0.0.0.0:8090=8000|--run|a b=c|--insecure',
    );
  });

  it('has its own directory and ports on the same machine', () => {
    expect(at('10.0.0.1:7004')).to.include(
      '|--data-dir|data/member-4|--http|10.0.0.1:8004|--front|0.0.0.0:8093=8000|',
    );
  });

  function shared(line: string): string | undefined {
    const start = createProgram().commands.find((command) => command.name() === 'start')!;
    return sharedStartFlags(start, line.split(' '))?.join(' ');
  }

  it("omits the flags that apply only to the leader's own data", () => {
    expect(shared('--keep-adopt --keep d --keep-renamed --restore-if-empty')).to.equal('--keep=d');
  });

  it('shares the files of a local cluster, with a data directory beside the others', () => {
    const local = shared('--data-dir c/node-7001 --keep d/ --keep-shared --supervised')!.split(' ');
    const model = parseAddress('127.0.0.1:7001', '');
    const lineAt = (address: string): string =>
      startArguments(local, { id: 4, address: parseAddress(address, ''), model }).join(' ');
    expect(lineAt('127.0.0.1:7004')).to.match(/--data-dir c\/member-4 --keep d\/ --keep-shared$/);
    expect(lineAt('10.0.0.4:7001')).not.to.include('--keep-shared');
  });

  it('has the optional argument of a flag', () => {
    expect(shared('--tiebreaker s3://b/x --insecure')).to.equal('--tiebreaker=s3://b/x --insecure');
    expect(shared('--tiebreaker --insecure')).to.equal('--tiebreaker --insecure');
    expect(shared('--insecure --tiebreaker')).to.equal('--insecure --tiebreaker');
  });
});

describe('paxosd start --join', function () {
  this.timeout(180_000);
  const { path, launch } = useSandbox();
  let addresses: string[];

  const flagsOf = (i: number): string[] => {
    return ['--config', path('node.yaml'), '--listen', addresses[i]!, '--data-dir', path(`node-${i}`)];
  };
  const start = (i: number, ...more: string[]): Program => launch(['start', ...flagsOf(i), ...more]);
  const admin = (...args: string[]) => run(...args, '--as', path('ops.client'));

  async function bootstrap(): Promise<void> {
    const { code, stdout, stderr } = await run('init', '--bootstrap', ...flagsOf(0));
    expect(code, stderr).to.equal(0);
    expect(stdout).to.include(`start --config ${path('node.yaml')}`);
    const client = await run('key', 'client', 'ops', '--role', 'operate', '--key', path('cluster.key'));
    await writeFile(path('ops.client'), client.stdout, { mode: 0o600 });
  }

  /** Waits until the members, each written as `ID ROLE`, are all reachable. */
  async function expectMembers(...expected: string[]): Promise<void> {
    let seen: string[] = [];
    const poll = async (): Promise<true | undefined> => {
      const { code, stdout } = await admin('members', addresses[0]!, '--json');
      const { members = [] } = code === 0 ? (JSON.parse(stdout) as MemberList) : {};
      seen = members.map(({ id, role, presence }) => `${id} ${presence === 'here' ? role : presence}`);
      return seen.join() === expected.join() || undefined;
    };
    await eventually(expected.join(), poll, { poll_ms: 200, seen: () => seen });
  }

  beforeEach(async () => {
    addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const settings = [
      `join: [${addresses.join(', ')}]`,
      `key: ${path('cluster.key')}`,
      'leader-timeout-ms: 1500',
    ];
    await writeFile(path('node.yaml'), settings.join('\n'));
  });

  it('waits for the first listed node, which alone may bootstrap, and is ignored at a restart', async () => {
    await bootstrap();
    const twice = await run('init', '--bootstrap', ...flagsOf(1));
    expect(twice.stderr).to.include(`only the first node of the --join list, ${addresses[0]}`);
    const [second, third] = [start(1), start(2)];
    await Promise.all([second, third].map((node) => node.logged('join-waits')));
    const first = start(0);
    await Promise.all([second, third].map((node) => node.logged('started')));
    await expectMembers('1 voter', '2 voter', '3 voter');
    await Promise.all([first, second, third].map((node) => node.end()));
    // No member is reachable now, and the node needs none to start.
    const again = start(1);
    await again.logged('started');
    expect([...again.log('join'), ...again.log('join-waits')]).to.eql([]);
  });

  it('names the remedy if the demoted member of a pair has lost its directory', async () => {
    const refusal = 'change-refused: if that is lost, run "paxosd replace"';
    const list = {
      leader: 2,
      change: 'member 1 is demoted and will rejoin',
      members: [{ id: 1, address: addresses[0], role: 'joining', demoted: true }],
    };
    const leader = createServer((socket) => {
      socket.on('error', () => socket.destroy());
      socket.once('data', (line) => {
        const { members } = JSON.parse(String(line)) as { members: string };
        const response =
          members === 'list'
            ? { type: 8, request: { noset: true }, members, value: JSON.stringify(list) }
            : {
                type: 16,
                error: members.startsWith('join') ? refusal : 'change-refused: the address is in use',
              };
        socket.end(`${JSON.stringify(response)}\n`);
      });
    });
    await once(leader.listen(0, '127.0.0.1'), 'listening');
    const flags = {
      dataDir: path('node-0'),
      listen: parseAddress(addresses[0]!, 'test'),
      join: [parseAddress(`127.0.0.1:${(leader.address() as AddressInfo).port}`, 'test')],
    };
    const joined = joinCluster(flags, (_level, _code, text) => expect.fail(text));
    await rejects(joined, /disk is mounted: if that is lost, run/).finally(() => leader.close());
  });

  itSlow('never replaces a voter or creates a second cluster after the loss of a disk', async () => {
    await bootstrap();
    const nodes = [start(0), start(1), start(2)];
    await expectMembers('1 voter', '2 voter', '3 voter');
    await nodes[0]!.end();
    await rm(path('node-0'), { recursive: true });
    const created = await run('init', '--bootstrap', ...flagsOf(0));
    expect(created).to.include({ code: 1 });
    expect(created.stderr).to.include('a node already runs at');
    const refused = await run('start', ...flagsOf(0));
    expect(refused).to.include({ code: 1 });
    expect(refused.stderr).to.include('disk is mounted').and.include(`replace 1 ${addresses[0]}`);
    expect(refused.stderr)
      .to.include(`--config ${path('node.yaml')}`)
      .and.not.include('--as FILE');
    expect(existsSync(path('node-0', 'identity.json'))).to.equal(false);
    expect(await admin('replace', '1', addresses[0]!, '--ask', addresses[1]!)).to.include({ code: 0 });
    const replacement = start(0);
    await replacement.logged('join');
    await eventually('the end of the replacement', async () => {
      const { stdout } = await admin('members', addresses[0]!, '--wait');
      return stdout.includes('3 of 3 voters') || undefined;
    });
    for (const node of [replacement, ...nodes]) expect(node.log('datagram-forged')).to.eql([]);
  });

  itSlow('resumes after an interruption at any step, without a second member id', async () => {
    await bootstrap();
    await start(0).logged('leading');
    // The state after a crash between `add` and the end of the initialization.
    expect(await admin('add', addresses[1]!, '--ask', addresses[0]!)).to.include({ code: 0 });
    await mkdir(path('node-1', 'journal'), { recursive: true });
    await writeFile(path('node-1', 'identity.json.0'), '');
    const interrupted = start(1);
    await interrupted.logged('join');
    await interrupted.end();
    start(1);
    await expectMembers('1 voter', '2 voter');
    // A removed member joins under a new id once its directory is empty.
    const learner = start(2, '--learner');
    await expectMembers('1 voter', '2 voter', '3 learner');
    await learner.end();
    await rm(path('node-2'), { recursive: true });
    expect(await admin('remove', '3', '--ask', addresses[0]!)).to.include({ code: 0 });
    start(2, '--learner');
    await expectMembers('1 voter', '2 voter', '4 learner');
  });

  itSlow('is printed complete by add, which takes the address and the key from --config', async () => {
    await bootstrap();
    await start(0, '--app', 'kvapp', '--app-on=all').logged('leading');
    const config = ['--config', path('node.yaml')];
    const { stdout } = await run('add', addresses[1]!, ...config);
    const args = split(stdout.slice(stdout.lastIndexOf(' start --join ')));
    expect(args).to.include.members(['kvapp', '--app-on', 'all', ...config]);
    const busy = await run('add', addresses[2]!, ...config);
    expect(busy.stderr).to.include(`members --wait ${addresses[0]} ${config.join(' ')}"`);
    await launch(args.map((word) => (word === 'data/member-2' ? path(word) : word))).logged('started');
    expect((await run('members', '--wait', ...config)).stdout).to.include('2 of 2 voters');
  });

  itSlow('adds no member that could not start', async () => {
    await bootstrap();
    await start(0).logged('leading');
    const failure = async (...more: string[]): Promise<string> => {
      const { code, stderr } = await run('start', ...flagsOf(1), ...more);
      expect(code, stderr).to.equal(1);
      return stderr;
    };
    await run('key', 'new', path('other.key'));
    expect(await failure('--key', path('other.key'))).to.include('all members need the same --key');
    expect(await failure('--data-dir', path())).to.include('is not empty');
    const squatter = createServer().listen(Number(addresses[1]!.split(':')[1]), '127.0.0.1');
    await once(squatter, 'listening');
    expect(await failure().finally(() => squatter.close())).to.include('EADDRINUSE');
    await expectMembers('1 voter');
  });

  itSlow('starts once init --bootstrap has created the directory for which it waits', async () => {
    await run('key', 'new', path('cluster.key'));
    const [first, second] = [start(0), start(1)];
    await Promise.all([first, second].map((node) => node.logged('join-waits')));
    expect(await second.end('SIGTERM')).to.include({ code: 0 });
    await bootstrap();
    await first.logged('leading');
  });
});
