import { expect } from 'chai';
import { Command, InvalidArgumentError } from 'commander';
import { describeFailure, Exit, exitCodeOf } from '../../../src/cli/terminal/failure.js';
import {
  addNodeFlags,
  agentOptionsFrom,
  flagNamed,
  nodeArguments,
  type NodeFlags,
} from '../../../src/cli/arguments/node-flags.js';
import { onStopSignals } from '../../../src/cli/terminal/signals.js';
import { asReport } from '../../../src/cli/cluster/supervised.js';
import {
  addressesOf,
  memberOf,
  reachableMembers,
  targetOf,
  wholeNumber,
} from '../../../src/cli/arguments/values.js';
import { defaultNodes } from '../../../src/cli/commands/members-request.js';
import { asTyped, suggestConfig } from '../../../src/cli/terminal/shell.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { SEGMENT_BYTES } from '../../../src/journal/segment.js';
import { RECORD_BYTES } from '../../../src/server/recorder/flight-recorder.js';
import { SNAPSHOT_LOG_BYTES } from '../../../src/cluster/snapshots/snapshot-scheduler.js';
import { MAX_PENDING_BYTES } from '../../../src/app/time/pending-limit.js';
import { DEFAULT_LISTENER_LIMITS } from '../../../src/net/clients/client-listener.js';
import { formatAddress, JournalError, OptionError, parseAddress, type Address } from '../../../src/index.js';
import { parseClusterFlags } from '../flags.js';

const at = (text: string): Address => parseAddress(text, 'test');

describe('command-line argument parsing', () => {
  it('accepts integers within inclusive bounds and rejects anything else', () => {
    const read = wholeNumber(1, 65_535);
    expect(read('1')).to.equal(1);
    expect(read('65535')).to.equal(65_535);
    for (const text of ['0', '65536', '', ' 1', '1.5', '1e3', '0x10', '-1', 'many', '9'.repeat(400)]) {
      expect(() => read(text), text).to.throw(InvalidArgumentError, 'an integer from 1 to 65535');
    }
  });

  it('accepts a member id or address, and names the command in the error', () => {
    expect(memberOf('remove')('3')).to.equal(3);
    expect(memberOf('remove')('7002')).to.deep.equal(at('127.0.0.1:7002'));
    expect(() => memberOf('remove')('10.0.0.5')).to.throw(
      OptionError,
      'remove: "10.0.0.5" is not a member id',
    );
  });

  it('defaults to port 7001 on each local address that is not link-local', () => {
    const one = { netmask: '', mac: '', cidr: null, internal: false };
    const found = defaultNodes({
      lo: [{ ...one, address: '127.0.0.1', family: 'IPv4', internal: true }],
      eth0: [
        { ...one, address: 'fe80::1', family: 'IPv6', scopeid: 2 },
        { ...one, address: 'fd00::2', family: 'IPv6', scopeid: 0 },
        { ...one, address: '10.0.0.1', family: 'IPv4' },
      ],
    });
    expect(found.map(formatAddress)).to.eql(['127.0.0.1:7001', '10.0.0.1:7001', '[fd00::2]:7001']);
  });

  it('rewrites a command suggested by a node with the local credentials flag', () => {
    const text = 'run "paxosd remove 4 --ask 10.0.0.1:7001 --as FILE" first';
    const typed = (as: string | undefined, env: NodeJS.ProcessEnv): string =>
      asTyped(text, as, env).replace(/"\S.* remove/, '"… remove');
    expect(typed('my ops.client', {})).to.equal(
      `run "… remove 4 --ask 10.0.0.1:7001 --as 'my ops.client'" first`,
    );
    expect(typed(undefined, { PAXOSD_CLIENT: 'x' })).to.equal('run "… remove 4 --ask 10.0.0.1:7001" first');
    expect(typed(undefined, {})).to.include('--as FILE');
  });

  it('adds the configuration file to a suggested command that would otherwise address the default node', () => {
    const typed = (words: string): string => asTyped(`"paxosd ${words}"`, undefined, {});
    suggestConfig('node.yaml');
    try {
      for (const words of [
        'members',
        'status',
        'audit',
        'transfer-leader',
        'backup DIR',
        'init --bootstrap',
      ]) {
        expect(typed(words)).to.include(` ${words} --config node.yaml"`);
      }
      for (const words of ['key client', 'recover --help', 'members 10.0.0.1:7001']) {
        expect(typed(words)).to.include(` ${words}"`);
      }
    } finally {
      suggestConfig(undefined);
    }
  });

  it('documents the actual defaults of a node in the help', () => {
    const help = addNodeFlags(new Command(), 'start').helpInformation().replaceAll(/\s+/g, ' ');
    const { max_connections, max_line_bytes, idle_ms, max_buffered_bytes } = DEFAULT_LISTENER_LIMITS;
    const { heartbeat_ms, leader_timeout_ms, request_timeout_ms } = DEFAULT_TIMES;
    const defaults = {
      ...{ max_connections, max_line_bytes, idle_ms, max_buffered_bytes },
      ...{ heartbeat_ms, leader_timeout_ms, request_timeout_ms },
      ...{ segment_bytes: SEGMENT_BYTES, snapshot_log_bytes: SNAPSHOT_LOG_BYTES, record_bytes: RECORD_BYTES },
      max_pending_bytes: MAX_PENDING_BYTES,
    };
    for (const [name, value] of Object.entries(defaults)) {
      const [, text] =
        new RegExp(`--${name.replaceAll('_', '-')} <\\w+> .*?\\(default: (\\d+)\\)`).exec(help) ?? [];
      expect(text, name).to.equal(String(value));
    }
  });

  it('parses an address list, and names the flag and the invalid item in the error', () => {
    const read = addressesOf('--peers');
    expect(read('10.0.0.1:7000, 10.0.0.2:7000').map(formatAddress)).to.deep.equal([
      '10.0.0.1:7000',
      '10.0.0.2:7000',
    ]);
    expect(read('10.0.0.2:7000', read('10.0.0.1:7000')), 'given twice').to.have.length(2);
    for (const bad of ['', '::1:1', '10.0.0.1', '10.0.0.256:1', '10.0.0.1:0', '10.0.0.1:65536']) {
      expect(() => read(`10.0.0.3:1,${bad}`), bad).to.throw(
        OptionError,
        `--peers: "${bad}" is not HOST:PORT`,
      );
    }
  });

  it('treats a bare port as a loopback address and accumulates repeated arguments', () => {
    const read = targetOf('status');
    expect(read('10.0.0.1:9', read('8001')).map(formatAddress)).to.deep.equal([
      '127.0.0.1:8001',
      '10.0.0.1:9',
    ]);
    expect(() => read('80001')).to.throw(OptionError, 'status: "127.0.0.1:80001"');
  });

  it('accepts a host name or a bracketed IPv6 address', () => {
    const read = targetOf('status');
    for (const name of ['db-1.example.org:7001', 'paxos_1:7001', '[2001:db8::1]:7001']) {
      expect(formatAddress(read(name)[0]!)).to.equal(name);
    }
    for (const bad of [
      'db1',
      'db1:',
      'db1:0',
      'db1:65536',
      '10.0.0.256:1',
      '1.2:3',
      'a b:1',
      '-:1',
      'http://a:1',
    ]) {
      expect(() => read(bad), bad).to.throw(OptionError, `status: "${bad}" is not HOST:PORT`);
    }
  });

  it('rejects member addresses that could not reach each other', () => {
    expect(reachableMembers(at('10.0.0.2:1'), [at('10.0.0.1:1')]).map(formatAddress)).to.deep.equal([
      '10.0.0.1:1',
      '10.0.0.2:1',
    ]);
    expect(() => reachableMembers(at('0.0.0.0:1'), [])).to.throw(OptionError, '--listen: 0.0.0.0');
    expect(() => reachableMembers(at('10.0.0.1:1'), [at('0.0.0.0:1')])).to.throw(
      OptionError,
      '--peers: 0.0.0.0',
    );
    expect(() => reachableMembers(parseAddress('[::]:1', ''), [], '--address')).to.throw(
      OptionError,
      /^--address: :: is not an address .* a host name/,
    );
    expect(() => reachableMembers(parseAddress('[::1]:1', ''), [at('10.0.0.1:1')])).to.throw(
      OptionError,
      'loopback',
    );
    expect(() => reachableMembers(at('127.0.0.1:1'), [at('10.0.0.1:1')])).to.throw(OptionError, 'loopback');
  });
});

describe('flags of a node', () => {
  const ALL = [
    ...['--app', 'python3 "k v.py"'],
    ...'--app-on leader --app-version 2.4.1 --heartbeat-ms 50 --leader-timeout-ms 250 --request-timeout-ms 1000'.split(
      ' ',
    ),
    ...'--max-connections 10 --idle-ms 2000 --max-line-bytes 4096 --max-buffered-bytes 8192'.split(' '),
    ...'--segment-bytes 65536 --snapshot-log-bytes 70000 --record-bytes 0 --max-pending-bytes 4096'.split(
      ' ',
    ),
    ...'--key k --app-user kv --tls-cert c --tls-key p --tls-name a --tls-name b'.split(' '),
    ...'--http-name kv.example --http-name kv --http-idle-ms 3000 --plain all --anonymous read'.split(' '),
    ...[
      '--call',
      'pay=https://pay.example/ --inside',
      '--call',
      'mail=sendmail -t',
      '--call-once',
      'ship=./ship',
    ],
    ...'--start-timeout-ms 9000 --insecure --allow-remote-done --allow-remote-members'.split(' '),
  ];

  function parse(args: readonly string[]): NodeFlags {
    return parseClusterFlags(args);
  }

  it('map to the corresponding agent options', () => {
    expect(agentOptionsFrom(parse(ALL))).to.deep.equal({
      app: 'python3 "k v.py"',
      app_on: 'leader',
      app_version: '2.4.1',
      calls: ['pay=https://pay.example/ --inside', 'mail=sendmail -t'],
      once_calls: ['ship=./ship'],
      heartbeat_ms: 50,
      leader_timeout_ms: 250,
      request_timeout_ms: 1000,
      start_timeout_ms: 9000,
      key: 'k',
      app_user: 'kv',
      tls_cert: 'c',
      tls_key: 'p',
      tls_names: ['a', 'b'],
      http_names: ['kv.example', 'kv'],
      http_idle_ms: 3000,
      plain: 'all',
      anonymous: 'read',
      insecure: true,
      allow_remote_done: true,
      allow_remote_members: true,
      limits: { max_connections: 10, idle_ms: 2000, max_line_bytes: 4096, max_buffered_bytes: 8192 },
      segment_bytes: 65_536,
      snapshot_log_bytes: 70_000,
      max_pending_bytes: 4096,
      record_bytes: 0,
    });
    const flags = addNodeFlags(new Command(), 'cluster').options.map(({ long }) => long!);
    expect(ALL).to.include.members(flags.filter((name) => flagNamed('cluster', name)?.sets !== undefined));
  });

  it('are forwarded unchanged to the nodes of a local cluster', () => {
    expect(parse(nodeArguments(parse(ALL), 0))).to.deep.equal(parse(ALL));
    expect(nodeArguments(parse([]), 0)).to.deep.equal([]);
    expect(agentOptionsFrom(parse([]))).to.deep.equal({ limits: {} });
  });
});

describe('failures', () => {
  it('are printed in one line, with a stack trace only if LOG_LEVEL is debug', () => {
    const error = new JournalError('missing', 'data is gone');
    expect(describeFailure(error, {})).to.equal('paxosd: data is gone');
    expect(describeFailure(error, { LOG_LEVEL: 'debug' })).to.match(/^paxosd: .*data is gone\n +at /);
  });

  it('have distinct exit codes for usage errors, failures and refusals', () => {
    expect(exitCodeOf(new OptionError('x'))).to.equal(Exit.Usage);
    expect(exitCodeOf(new RangeError('x'))).to.equal(Exit.Usage);
    expect(exitCodeOf(new JournalError('missing', 'x'))).to.equal(Exit.Failed);
    expect(exitCodeOf(new JournalError('corrupt', 'x'))).to.equal(Exit.Failed);
    expect(exitCodeOf(new JournalError('unsupported', 'x'))).to.equal(Exit.Refused);
    expect(exitCodeOf('x')).to.equal(Exit.Failed);
  });
});

describe('stop signals', () => {
  it('stop gracefully first and force the exit when repeated, ignoring an immediate duplicate', () => {
    const handlers = new Map<string, (signal: string) => void>();
    const happened: string[] = [];
    let now_ms = 1000;
    onStopSignals(
      (signal) => happened.push(signal),
      () => happened.push('force'),
      { on: (signal, handle) => handlers.set(signal, handle) },
      () => now_ms,
    );
    const send = (signal: string): void => handlers.get(signal)?.(signal);
    send('SIGINT');
    now_ms += 20;
    send('SIGTERM');
    expect(happened).to.deep.equal(['SIGINT']);
    now_ms += 1000;
    send('SIGINT');
    expect(happened).to.deep.equal(['SIGINT', 'force']);
  });
});

describe('reports from a node to the cluster command', () => {
  it('are accepted only if well formed', () => {
    expect(asReport({ report: 'started' })).to.deep.equal({ report: 'started' });
    expect(asReport({ report: 'leader', leader: null })).to.deep.equal({ report: 'leader', leader: null });
    expect(asReport({ report: 'leader', leader: 'a:1' })).to.deep.equal({ report: 'leader', leader: 'a:1' });
    for (const other of [
      null,
      'started',
      {},
      { report: 'leader' },
      { report: 'leader', leader: 1 },
      { report: 'x' },
    ]) {
      expect(asReport(other), JSON.stringify(other)).to.equal(undefined);
    }
  });
});
