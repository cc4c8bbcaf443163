import { expect } from 'chai';
import type { SelfReport } from '../../../src/server/monitoring/self-report.js';
import { readReport } from '../../../src/server/monitoring/self-report.js';
import { settingProblems, sharedSettings } from '../../../src/server/monitoring/shared-settings.js';
import { config } from '../../support/make.js';

const reportsOf = (...members: object[]): SelfReport[] =>
  members.map((fields, i) => readReport(JSON.stringify({ member: i + 1, ...fields }))!);

function problems(...members: object[]): string[] {
  return settingProblems(reportsOf(...members), []).map(({ text }) => text);
}

const withCalls = (...calls: string[]): object => ({
  settings: sharedSettings(config(0), { calls }, undefined),
});

function withProgram(ports: number[], mode = 'tcp', patterns: string[] = [], retry?: string): object {
  const fronts = ports.map((port) => ({
    proxy_port: 10 * port,
    program_port: port,
    is_loopback: false,
    mode,
    retry,
  }));
  const settings = sharedSettings(config(0), {}, { fronts, patterns });
  return { fronts, settings };
}

describe('monitoring: settings that must agree', () => {
  it('names the flag, the values and the nodes, but not the command of a call', () => {
    expect(problems(withCalls('mail=a'), withCalls(), withCalls('mail=b'))).to.eql([
      'The nodes differ in --call: mail on nodes 1 and 3; (none) on node 2.',
    ]);
  });

  it('ignores a witness, an earlier release and a malformed report', () => {
    const witness = { settings: sharedSettings({ ...config(0), is_witness: true }, {}, undefined) };
    const malformed = { settings: { '--call': 1, toString: 'a' }, fronts: 1 };
    expect(problems(withCalls('mail=a'), witness, {}, malformed)).to.eql([]);
  });

  it('reports reordered or missing ports and other modes, but not the ports of nodes on one machine', () => {
    const both = withProgram([8, 9]);
    expect(problems(both, withProgram([6, 7]))).to.eql([]);
    expect(problems(both, withProgram([9, 8]))).to.eql([
      'The nodes differ in --front: 80=8 90=9 on node 1; 90=9 80=8 on node 2.',
    ]);
    expect(problems(both, withProgram([8]))).to.have.length(1);
    expect(problems(both, withProgram([8, 9], 'http')).join()).to.include('--front-mode');
  });

  describe('--max-pending-bytes', () => {
    const EARLIER_DEFAULT = 256 * 1024 * 1024;

    function adviceFor(...nodes: [release: string, max_pending_bytes?: number][]): string | undefined {
      const reports = nodes.map(([, max_pending_bytes]) => ({
        settings: sharedSettings(config(0), { max_pending_bytes }, undefined),
      }));
      const members = nodes.map(([release], i) => ({ id: i + 1, release }));
      return settingProblems(reportsOf(...reports), members)[0]?.advice;
    }

    it('asks only for the upgrade if the releases have their defaults, and names the value for many actions', () => {
      expect(adviceFor(['2.0.0'], ['1.1.0', EARLIER_DEFAULT], ['1.1.0', EARLIER_DEFAULT]))
        .to.include('Upgrade nodes 2 and 3')
        .and.include(`--max-pending-bytes ${EARLIER_DEFAULT}`);
    });

    it('asks for the same value if the upgrade would leave a difference', () => {
      const same = 'Give all nodes the same value';
      expect(adviceFor(['2.0.0'], ['2.0.0', EARLIER_DEFAULT], ['1.1.0', EARLIER_DEFAULT])).to.include(same);
      expect(adviceFor(['2.0.0'], ['1.1.0', 1_000_000])).to.include(same);
      expect(adviceFor(['2.0.0', 1_000_000], ['1.1.0', EARLIER_DEFAULT])).to.include(same);
    });
  });

  describe('--front-retry', () => {
    const retrying = (retry?: string, mode = 'http'): object => withProgram([8], mode, [], retry);
    const earlier_release = { settings: { '--front-mode': 'http' } };

    it('is compared where it is given and has an effect, and not with a release that lacks it', () => {
      expect(problems(retrying('reads'), retrying(), retrying('idempotent'))).to.eql([
        'The nodes differ in --front-retry: reads on node 1; idempotent on node 3.',
      ]);
      expect(problems(retrying('reads', 'tcp'), retrying('idempotent', 'tcp'))).to.eql([]);
      expect(problems(retrying('reads'), earlier_release)).to.eql([]);
      expect(problems(retrying(), earlier_release)).to.eql([]);
    });

    it('is no problem during an upgrade from 1.1.0, which reports its own default', () => {
      const released = { settings: { '--front-mode': 'http', '--front-retry': 'idempotent' } };
      expect(problems(retrying(), released)).to.eql([]);
    });
  });

  it('compares long lists of patterns in full and in any order', () => {
    const ignoring = (...patterns: string[]): object => withProgram([8], 'tcp', patterns);
    const long = 'a'.repeat(1_000);
    expect(problems(ignoring(long, 'b'), ignoring('b', long))).to.eql([]);
    expect(problems(ignoring(long, 'b'), ignoring(long, 'c')).join()).to.have.length.within(1, 400);
  });
});
