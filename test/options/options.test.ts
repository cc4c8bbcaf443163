import { expect } from 'chai';
import {
  appPlaceOf,
  membersFrom,
  OptionError,
  parseAddress,
  parseAppVersion,
  timesFrom,
} from '../../src/options/options.js';

const at = (port: string) => ({ address: '127.0.0.1', port });

describe('node options', () => {
  it('runs the application on every node by default only if the node does not share its machine', () => {
    const on = (address: string, port = '7001') => ({ address, port });
    const apart = [on('10.0.0.1'), on('10.0.0.2'), on('10.0.0.3')];
    for (const self of apart) expect(appPlaceOf(self, apart)).to.equal('all');
    const shared = [on('10.0.0.1'), on('10.0.0.1', '7002'), on('10.0.0.2')];
    expect(appPlaceOf(on('10.0.0.1'), shared)).to.equal('leader');
    expect(appPlaceOf(on('127.0.0.2'), [on('127.0.0.1'), on('127.0.0.2')])).to.equal('leader');
  });

  it('accepts a version name of up to 64 characters without white space', () => {
    for (const text of ['2.4.1', '3f2a91c0', 'größer', '-', 'x'.repeat(64)]) {
      expect(parseAppVersion(text)).to.equal(text);
    }
    for (const [text, message] of [
      ['', 'the value is empty'],
      ['x'.repeat(65), 'the value has 65 characters, and the maximum is 64'],
      ['2 4', '"2 4" contains whitespace or a control character'],
      ['2\u00a04', 'contains whitespace'],
      ['2\n', '"2\\n" contains whitespace'],
      ['\u001b[2J', 'control character'],
    ] as const) {
      expect(() => parseAppVersion(text), text).to.throw(OptionError, message);
    }
  });

  it('parses HOST:PORT and rejects anything else with an error', () => {
    expect(parseAddress('127.0.0.1:7001', '--listen')).to.deep.equal(at('7001'));
    // Hosts are normalized.
    expect(parseAddress('localhost:7001', '--listen')).to.deep.equal(at('7001'));
    expect(parseAddress(' DB-1.Example:1 ', '--listen')).to.deep.equal({
      address: 'db-1.example',
      port: '1',
    });
    expect(parseAddress('[2001:DB8:0:0::1]:1', '--listen')).to.deep.equal({
      address: '2001:db8::1',
      port: '1',
    });
    for (const text of [
      '',
      '7001',
      '[::1%eth0]:7001',
      '10.0.0:7001',
      `${'a'.repeat(254)}:7001`,
      '127.0.0.1',
      '127.0.0.1:0',
      '127.0.0.1:65536',
      '::1:7001',
      '127.0.0.1:07',
    ]) {
      expect(() => parseAddress(text, '--listen'), text).to.throw(
        OptionError,
        /^--listen: ".*" is not HOST:PORT/,
      );
    }
  });

  it('sorts the members, and rejects the node itself, duplicates and more than 31', () => {
    expect(membersFrom(at('7002'), [at('10001'), at('7001')])).to.deep.equal([
      at('7001'),
      at('7002'),
      at('10001'),
    ]);
    expect(() => membersFrom(at('1'), [at('1')])).to.throw(OptionError, /this node itself/);
    expect(() => membersFrom(at('1'), [at('2'), at('2')])).to.throw(OptionError, /twice/);
    const many = Array.from({ length: 31 }, (_, i) => at(String(i + 2)));
    expect(() => membersFrom(at('1'), many)).to.throw(OptionError, /at most 31/);
  });

  it('rejects invalid or inconsistent timeouts', () => {
    expect(timesFrom({ data_dir: 'd' })).to.deep.equal({
      heartbeat_ms: 200,
      leader_timeout_ms: 400,
      request_timeout_ms: 5000,
    });
    expect(() => timesFrom({ data_dir: 'd', heartbeat_ms: 400 })).to.throw(
      OptionError,
      /--leader-timeout-ms/,
    );
    expect(() => timesFrom({ data_dir: 'd', heartbeat_ms: 0 })).to.throw(OptionError, /--heartbeat-ms: 0/);
    expect(() => timesFrom({ data_dir: 'd', request_timeout_ms: 1.5 })).to.throw(
      OptionError,
      /--request-timeout-ms/,
    );
  });
});
