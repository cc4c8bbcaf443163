import { expect } from 'chai';
import { checkKeepFlags } from '../../../src/cli/arguments/keep-flags.js';
import { nodeArguments } from '../../../src/cli/arguments/node-flags.js';
import {
  checkSupervisionFlags,
  supervisionFrom,
  type SupervisionFlags,
} from '../../../src/cli/arguments/supervision-flags.js';
import { parseClusterFlags } from '../flags.js';

const PROGRAM = { run: 'notes', front: [{ listen: { address: '0.0.0.0', port: '8090' }, port: 8000 }] };

function parse(...args: string[]): SupervisionFlags & typeof PROGRAM {
  const flags = { ...PROGRAM, ...parseClusterFlags(args) };
  checkSupervisionFlags(flags);
  return flags;
}

describe('cli, the supervision flags', () => {
  it("resolves a health URL against the program's port", () => {
    const target = (url: string): unknown => supervisionFrom(parse('--health-url', url)).health?.target;
    expect(target('/up?deep=1')).to.include({
      host: undefined,
      port: 8000,
      path: '/up?deep=1',
      is_tls: false,
    });
    expect(target('https://[::1]:9443/up')).to.include({ host: '::1', port: 9443, is_tls: true });
    expect(supervisionFrom(parse())).to.include({ health: undefined, stop_timeout_ms: 30_000 });
  });

  it('passes all flags to the nodes of a local cluster', () => {
    const flags = parse('--pre-start', 'sh migrate.sh', '--health-command', 'true', '--health-failures', '5');
    expect(parse(...nodeArguments(flags, 0))).to.deep.equal(flags);
  });

  for (const [args, message] of [
    ['--health-url healthz', /is not a path or URL/],
    ['--health-url https://notes.example.com/up', /on this machine.*Use the path \/up/],
    ['--health-url http://127.0.0.1:8090/', /port 8090 is the proxy.*8000/],
    ['--health-url / --health-command true', /use one health check/],
    ['--health-host notes.example.com', /requires --health-url/],
    ['--health-failures 2', /requires --health-url or --health-command/],
    ['--stop-timeout-ms 30', /from 100/],
    ['--public-url javascript:void(0)', /is not a URL/],
  ] as const) {
    it(`rejects ${args}`, () => expect(() => parse(...args.split(' '))).to.throw(message));
  }

  it('rejects them without a program', () => {
    expect(() => checkKeepFlags({ preStart: 'true' })).to.throw('--pre-start: requires --run');
  });
});
