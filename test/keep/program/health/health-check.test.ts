import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { HealthCheck } from '../../../../src/keep/program/health/health-check.js';
import type { HealthCheckSettings, HttpCheck } from '../../../../src/keep/program/process/supervision.js';
import { Program } from '../../../../src/keep/program/process/supervisor.js';
import { eventually } from '../../../support/process.js';

describe('keep, the health check', () => {
  let server: Server;
  let program: Program;
  let check: HealthCheck;
  let respond: (response: ServerResponse, request: IncomingMessage) => void;
  /** The failure count after each check. */
  let counts: number[];

  beforeEach(async () => {
    program = new Program('true', join(tmpdir(), `paxosd-health-${process.pid}.db`), () => {});
    counts = [];
    server = createServer((request, response) => respond(response, request));
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });
  afterEach(() => {
    check.end();
    server.closeAllConnections();
    server.close();
  });

  function start(settings: Partial<HealthCheckSettings> = {}, more: Partial<HttpCheck> = {}): void {
    const { port } = server.address() as AddressInfo;
    const target = {
      type: 'http',
      is_tls: false,
      host: undefined,
      port,
      path: '/up',
      host_header: undefined,
      ...more,
    } as const;
    check = new HealthCheck({
      settings: { target, interval_ms: 1, timeout_ms: 60_000, failures: 2, ...settings },
      program,
      host: '127.0.0.1',
      log: () => {},
      onChange: () => counts.push(check.failures),
    });
  }

  const failed = (): Promise<true> => eventually('the check to fail', () => check.has_failed || undefined);

  it('counts only consecutive failures after the first pass', async () => {
    const statuses = [503, 503, 503, 200, 500, 302, 404, 500];
    respond = (response) => response.writeHead(statuses.shift()!).end();
    start();
    await failed();
    expect(counts).to.deep.equal([0, 0, 0, 0, 1, 0, 1, 2]);
    expect(check.error).to.equal('GET /up returned status 500');
  });

  it('ignores a failure during which the node paused the program', async () => {
    let requests = 0;
    respond = (response) => {
      if (++requests > 1 && requests < 5) {
        program.suspend();
        program.resume();
      }
      response.writeHead(requests === 1 ? 200 : 500).end();
    };
    start();
    await failed();
    expect(requests).to.equal(6);
  });

  it('ignores failures while the node stops the program', async () => {
    let requests = 0;
    respond = (response) => {
      if (++requests === 2) program.stop();
      response.writeHead(requests === 1 ? 200 : 500).end();
    };
    start();
    await eventually('further checks', () => requests > 3 || check.has_failed || undefined);
    expect(counts).to.deep.equal([0]);
  });

  it('fails if the body never ends', async () => {
    respond = (response) => response.write('the beginning');
    start({ timeout_ms: 50 });
    expect(await eventually('an error', () => check.error)).to.equal('GET /up did not finish within 50 ms');
  });

  it('sends the configured Host header, and suggests one after status 400', async () => {
    respond = (response, { headers }) =>
      response.writeHead(headers.host === 'notes.example.com' ? 200 : 400).end();
    start();
    expect(await eventually('an error', () => check.error)).to.include('--health-host');
    check.end();
    start({}, { host_header: 'notes.example.com' });
    await eventually('a pass', () => check.has_passed || undefined);
  });

  it('sends a PROXY header to a program that expects one', async () => {
    let received = '';
    server.on('clientError', (error: Error & { rawPacket: Buffer }, socket) => {
      received = error.rawPacket.toString();
      socket.destroy();
    });
    start({}, { proxy_version: 1 });
    await eventually('the request', () => received || undefined);
    expect(received).to.match(/^PROXY TCP4 127\.0\.0\.1 127\.0\.0\.1 \d+ \d+\r\n/);
  });

  it("reports a command's last line, and kills a command that hangs", async () => {
    start({
      target: { type: 'command', command: 'sh -c "echo first; echo last; exit 3"' },
      interval_ms: 100,
    });
    expect(await eventually('an error', () => check.error)).to.match(/exited with code 3: last$/);
    check.end();
    start({ target: { type: 'command', command: 'sleep 600' }, timeout_ms: 100, interval_ms: 100 });
    expect(await eventually('an error', () => check.error)).to.equal(
      'sleep 600 did not finish within 100 ms',
    );
    check.end();
    await eventually('its end', () => program.pids().length === 0 || undefined);
  });
});
