import { expect } from 'chai';
import { serviceManager } from '../../../src/cli/terminal/service-manager.js';
import { useSandbox } from '../../cli/support.js';
import { Program } from '../../support/process.js';
import { needsPython } from '../../support/python.js';

/** Prints the first datagram, and leaves the others in its queue. */
const LISTENER = `
import signal, socket, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.bind(sys.argv[1].replace('@', chr(0)))
print('listening', flush=True)
print(listener.recv(4096).decode(), flush=True)
signal.pause()
`;

describe('the systemd notifier', () => {
  needsPython();
  const { path } = useSandbox();

  for (const [kind, prefix] of [
    ['a path', ''],
    ['an abstract name', '@'],
  ]) {
    it(`resumes after a failure, needs no other program and never blocks, with ${kind}`, async () => {
      const NOTIFY_SOCKET = `${prefix}${path('notify')}`;
      const warnings: string[] = [];
      const manager = serviceManager((_level, _code, text) => warnings.push(text), {
        NOTIFY_SOCKET,
        PATH: path('empty'),
      })!;
      manager.stops();
      manager.stops();
      expect(warnings).to.have.length(1);
      const listener = new Program('listener', ['python3', '-c', LISTENER, NOTIFY_SOCKET]);
      try {
        await listener.until('the socket', () => listener.stdout.includes('listening') || undefined);
        manager.stops();
        await listener.until('the state', () => listener.stdout.includes('STOPPING=1') || undefined);
        for (let i = 0; i < 100_000 && warnings.length < 2; i++) manager.stops();
        expect(warnings[1]).to.include('EAGAIN');
      } finally {
        await listener.end('SIGTERM');
      }
    });
  }
});
