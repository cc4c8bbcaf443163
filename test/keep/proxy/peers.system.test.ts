/** Sends the same requests directly and through the proxy, and compares what the client and the program see. */
import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { isListening } from '../../../src/keep/proxy/dial.js';
import { EVERY } from '../../support/depth.js';
import { describePages, startBrowser } from '../../support/browser.js';
import { freePorts } from '../../support/cluster-ports.js';
import { eventually, Program } from '../../support/process.js';
import { describeUnless, lacksPrograms } from '../../support/skipping.js';
import { PROGRAMS, type PeerProgram } from './peers/programs.js';
import { BROWSER_CASES, BROWSER_PRELUDE, CURL_CASES, LARGE } from './peers/requests.js';
import { local, Rig, ROUTES } from './rig.js';

/** The documented differences (docs/reference/proxy.md, "Transparency in HTTP mode"). */
const CONNECTION_HEADERS = /^(connection|keep-alive|transfer-encoding)$/;
const ADDED_HEADERS = /^(x-forwarded-for|x-forwarded-proto|x-real-ip)$/;
const HTTP2_HEADERS = /^(upgrade|http2-settings)$/;

interface RecordedRequest {
  readonly target: string;
  readonly headers: Record<string, string>;
}

/** Removes the values that differ between any two requests. */
function withoutVariation(text: string): string {
  return text
    .replace(/127\.0\.0\.1:\d+/g, 'HOST')
    .replace(/^date: .*/gm, 'date: DATE')
    .replace(/"sec-websocket-key": ?"[^"]*"/g, '"sec-websocket-key":"KEY"');
}

/** Sorts the headers of each response by name, and abbreviates a long body. */
function clientView(output: string): string {
  const nameOf = (line: string): string => line.slice(0, line.indexOf(':')).toLowerCase();
  const text = output.replace(
    /HTTP\/1\.[01] (.*)\r\n((?:.+\r\n)*)\r\n/g,
    (_, status: string, fields: string) => {
      const lines = (fields.match(/.+/g) ?? [])
        .filter((line) => !CONNECTION_HEADERS.test(nameOf(line)))
        .sort((a, b) => nameOf(a).localeCompare(nameOf(b)))
        .map((line) => `${nameOf(line)}${line.slice(line.indexOf(':'))}\n`);
      return `HTTP/1.1 ${status}\n${lines.join('')}\n`;
    },
  );
  return withoutVariation(text).replace(/\d+/g, (digits) =>
    digits.length < 1_000 ? digits : createHash('sha256').update(digits).digest('hex'),
  );
}

/** The requests that the program has executed. Concurrent ones have no order. */
function programView(log: string): unknown[] {
  const requests = (withoutVariation(log).match(/.+/g) ?? []).map(
    (line) => JSON.parse(line) as RecordedRequest,
  );
  for (const { headers } of requests) {
    const ignored = [
      CONNECTION_HEADERS,
      ADDED_HEADERS,
      ...(headers['upgrade'] === 'h2c' ? [HTTP2_HEADERS] : []),
    ];
    for (const name of Object.keys(headers)) {
      if (ignored.some((pattern) => pattern.test(name))) Reflect.deleteProperty(headers, name);
    }
  }
  return requests
    .filter(({ target }) => target !== '/favicon.ico')
    .sort((a, b) => a.target.localeCompare(b.target));
}

/** A running test program. */
class Peer {
  port = 0;
  #directory = '';
  #processes: Program[] = [];

  async start({ install, name }: PeerProgram): Promise<void> {
    const directory = (this.#directory = await mkdtemp(join(tmpdir(), 'paxosd-peer-')));
    await writeFile(join(directory, 'small'), 'small body');
    await writeFile(join(directory, 'large'), Buffer.alloc(8 << 20, '0123456789'));
    const [port = 0, inner = 0] = await freePorts(2);
    const commands = await install(directory, port, inner);
    this.port = port;
    this.#processes = commands.map(
      (command) => new Program(name, command, { cwd: directory, env: { HOME: directory } }),
    );
    for (const one of [port, inner].slice(0, commands.length)) {
      await eventually(`${name} to listen`, async () => (await isListening(local(one))) || undefined, {
        seen: () => this.#processes.map(({ stderr }) => stderr),
      });
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((one) => one.end('SIGTERM')));
    await rm(this.#directory, { recursive: true, force: true });
  }

  /** Runs a client, and returns the views of both sides. */
  async observe(run: () => Promise<string>): Promise<{ client: string; program: unknown[] }> {
    const log = join(this.#directory, 'requests.jsonl');
    await rm(join(this.#directory, 'released'), { force: true });
    await writeFile(log, '');
    return { client: clientView(await run()), program: programView(await readFile(log, 'utf8')) };
  }

  /** A stream continues only after the client has received its beginning, so buffering fails the test. */
  release(): Promise<void> {
    return writeFile(join(this.#directory, 'released'), '');
  }

  async curl(port: number, words: readonly string[]): Promise<string> {
    const urls = words.map((word) => (word.startsWith('/') ? `http://127.0.0.1:${port}${word}` : word));
    const env = { HOME: this.#directory, no_proxy: '*' };
    const command = ['curl', '--disable', '--silent', '--include', '--no-buffer', '--globoff', ...urls];
    const curl = new Program('curl', command, { cwd: this.#directory, env });
    try {
      if (words.includes('/stream')) {
        await curl.until('the first event', () => curl.stdout.includes('first') || undefined);
        await this.release();
      }
      const { code } = await curl.over('the response');
      return `${curl.stdout}\nexit ${code}`;
    } finally {
      await curl.end();
    }
  }

  async browse(page: Page, port: number, script: string): Promise<string> {
    // A pending request of the previous page could set the cookies again.
    await page.goto('about:blank');
    await page.context().clearCookies();
    await page.goto(`http://127.0.0.1:${port}/echo`);
    return page.evaluate<string>(`(async () => { ${BROWSER_PRELUDE} ${script} })()`);
  }
}

function describePeer(program: PeerProgram): void {
  const [peer, rig] = [new Peer(), Rig.forEach()];
  before(() => peer.start(program));
  after(() => peer.stop());
  const proxyPort = async (route: (typeof ROUTES)[number]): Promise<number> =>
    (await rig.cluster(route, peer.port, { modes: ['http'] })).entry.port;

  async function compare(expected: RegExp, run: (port: number) => Promise<string>): Promise<void> {
    const direct = await peer.observe(() => run(peer.port));
    expect(direct.client).to.match(expected);
    for (const route of ROUTES) {
      const port = await proxyPort(route);
      expect(await peer.observe(() => run(port)), route).to.deep.equal(direct);
    }
  }

  describe('from curl', () => {
    for (const [title, { words, expected, only }] of Object.entries(CURL_CASES)) {
      if (only?.includes(program.name) ?? true) {
        it(title, () => compare(expected, (port) => peer.curl(port, words)));
      }
    }

    // Without the proxy, the program's reset can overtake this response.
    it('an early error during a large upload', async () => {
      const direct = await peer.observe(() => peer.curl(peer.port, ['--data-binary', '@small', '/early']));
      for (const route of ROUTES) {
        const port = await proxyPort(route);
        const proxied = await peer.observe(() => peer.curl(port, [...LARGE, '/early']));
        expect(proxied.client, route).to.equal(direct.client);
        expect(proxied.program, route).to.have.length(direct.program.length);
      }
    });
  });

  describePages('from a browser', () => {
    let browser: Browser | undefined;
    let page: Page;
    before(async () => {
      browser = await startBrowser();
      page = await browser.newPage();
      await page.exposeFunction('release', () => peer.release());
    });
    after(() => browser?.close());
    for (const [title, { script, expected }] of Object.entries(BROWSER_CASES)) {
      it(title, () => compare(expected, (port) => peer.browse(page, port, script)));
    }
  });
}

for (const program of EVERY ? PROGRAMS : []) {
  const suite = describeUnless(lacksPrograms(program.needs, 'curl'));
  suite(`keep, proxy: transparency with ${program.name}`, function () {
    this.timeout(360_000);
    describePeer(program);
  });
}
