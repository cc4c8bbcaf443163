import { expect } from 'chai';
import { matchMappings, type PortMapping } from '../../../src/cluster/program/port-mappings.js';
import { freePorts } from '../../support/cluster-ports.js';
import { local, promote, readAll, Rig } from './rig.js';
import { eventually } from '../../support/process.js';

/** Parses flags such as `80=8 lo:90=9`. */
function mappings(text: string): PortMapping[] {
  return text.split(' ').map((flag) => {
    const [proxy_port = 0, program_port = 0] = flag.replace('lo:', '').split('=').map(Number);
    return { proxy_port, program_port, is_loopback: flag.startsWith('lo:') };
  });
}

const CASES: Record<string, [own: string, primary: string, expected: (number | undefined)[]]> = {
  'another order': ['lo:90=9 80=8', '80=8 lo:90=9', [1, 0]],
  'an added flag': ['70=7 80=8', '80=8', [undefined, 0]],
  'a removed flag': ['90=9', '80=8 90=9', [1]],
  'a replaced flag': ['80=8 70=7', '80=8 90=9', [0, undefined]],
  'a changed program port': ['90=9 80=7', '80=8 90=9', [1, 0]],
  'a proxy port that is reused for another service': ['80=7 81=8', '80=8', [undefined, 0]],
  'two flags for one program port': ['80=8 81=8', '80=8 81=8', [0, 1]],
  'nodes on one machine': ['81=6 lo:91=7', '80=8 lo:90=9', [0, 1]],
  'a public port at the position of a private one': ['81=6', 'lo:90=9 80=8', [undefined]],
  'overlapping ranges on one machine': ['81=8 91=9', '80=7 90=8', [undefined, undefined]],
  'overlapping proxy ports': ['81=31 82=41', '80=30 81=40', [undefined, undefined]],
  'contradicting port numbers': ['80=9 lo:81=8', '80=8 lo:81=9', [undefined, undefined]],
  'equal proxy ports and overlapping program ports': ['80=8 81=9', '80=7 81=8', [0, 1]],
  'one common program port at the same position': ['81=3 91=5', '80=3 90=4', [0, 1]],
  'a single flag': ['81=6', 'lo:80=8', [0]],
};

describe('proxy: different --front flags', () => {
  const rig = Rig.forEach();

  for (const [name, [own, primary, expected]] of Object.entries(CASES)) {
    it(`matches the ports with ${name}`, () => {
      expect(matchMappings(mappings(own), mappings(primary))).to.eql(expected);
    });
  }

  it('forwards a client to the configured port of the program, or not at all', async () => {
    const program_ports = await Promise.all(
      ['private', 'public'].map((name) => rig.tcpProgram((socket) => socket.end(name))),
    );
    const ports = await freePorts(5);
    const primary = await rig.node({
      listen: ports.slice(3).map(local),
      program_ports,
      upstream: (front) => ({ type: 'here', epoch: 1, address: local(program_ports[front]!) }),
    });
    const entry = await rig.node({
      listen: ports.slice(0, 3).map(local),
      program_ports: [program_ports[1]!, 1, program_ports[0]!],
    });
    promote(primary, 0, 1, [entry]);
    expect((await readAll(rig.client({ port: ports[0]! }))).text).to.equal('public');
    const unmatched = readAll(rig.client({ port: ports[1]! }));
    await eventually('the warning', () => entry.codes.find((code) => code === 'keep-proxy-port'));
    entry.proxy.close();
    expect(await unmatched).to.eql({ text: '', ending: 'ECONNRESET' });
  });
});
