import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { describeInlineApps } from './inline-apps.js';

/** An application whose write handler fails for the value `bad`. */
const SOURCES = {
  typescript: `await runApp((value) => { if (value === 'bad') throw new Error('broken'); return 'written'; });`,
  python: 'run_app(lambda value, request: {"good": "written"}[value])',
  java: `public class Writer { public static void main(String[] args) {
    paxosd.Application.of((value, request) -> java.util.Map.of("good", "written").get(value)).run(args);
  } }`,
};

/** Exceeds the socket buffers, so that the write succeeds only if the application drains its input. */
const BACKLOG_BYTES = 16 * 1024 * 1024;

const line = (entry: number, value: string): string =>
  `${JSON.stringify({ type: 12, request: { id: 1, no: entry }, entry, value })}\n`;

describeInlineApps('an exception in a write handler', SOURCES, (start) => {
  it('delivers the earlier responses and closes the connection without a reset', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    try {
      const program = start((server.address() as AddressInfo).port);
      const [socket] = (await once(server, 'connection')) as [Socket];
      let received = '';
      socket.setEncoding('utf8').on('data', (chunk: string) => (received += chunk));
      const backlog = line(3, 'x'.repeat(1024)).repeat(BACKLOG_BYTES / 1024);
      socket.write(line(1, 'good') + line(2, 'bad') + backlog);
      // Rejects if the connection is reset.
      await once(socket, 'close');
      expect(received).to.include('"written"');
      const { code, stderr } = await program.ended();
      expect(code).to.equal(1);
      expect(stderr).to.include('the handler failed at entry 2');
    } finally {
      server.close();
    }
  });
});
