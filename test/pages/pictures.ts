import { mkdir } from 'node:fs/promises';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { laboratoryFile } from '../../src/server/http/laboratory.js';
import { startBrowser } from '../support/browser.js';
import { Cluster } from '../support/cluster.js';
import { NotesMachine } from '../support/notes-machine.js';
import { byRole } from '../support/program-machine.js';
import { PICTURES, writeRecord } from './picture-records.js';

/**
 * Generates docs/pictures: the status page after the failover of an application and of a program, and the laboratory.
 *
 * Usage: npm run build && node --import tsx test/pages/pictures.ts [laboratory] [live] [program]
 */
const SIZES = {
  wide: { viewport: { width: 1100, height: 800 }, colorScheme: 'light' },
  narrow: { viewport: { width: 380, height: 800 }, colorScheme: 'dark' },
} as const;

const LABORATORY_SIZES = { ...SIZES, wide: { ...SIZES.wide, viewport: { width: 1366, height: 768 } } };
const ANIMATION_MS = 1_500;

/** The duration of the load before and after the leader is killed. */
const BEFORE_MS = 40_000;
const AFTER_MS = 8_000;
const BETWEEN_REQUESTS_MS = 4;
const BETWEEN_NOTES_MS = 100;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

type Named = readonly [name: string, page: Page];

/** Opens the URL once in each size. */
function opened(
  browser: Browser,
  url: string,
  sizes: Record<string, BrowserContextOptions> = SIZES,
): Promise<Named[]> {
  const open = async ([size, options]: [string, BrowserContextOptions]): Promise<Named> => {
    const page = await browser.newPage(options);
    await page.goto(url);
    return [size, page];
  };
  return Promise.all(Object.entries(sizes).map(open));
}

async function save(name: string, pages: readonly Named[]): Promise<void> {
  for (const [size, page] of pages) {
    await page.screenshot({ path: `${PICTURES}/${name}-${size}.png`, fullPage: true });
    if (size !== 'wide') continue;
    const headings = await page.locator('.view h2').allTextContents();
    writeRecord(name, { headings });
  }
}

async function live(browser: Browser): Promise<void> {
  const cluster = await Cluster.started({ nodes: 3, app: 'kvapp', flags: ['--leader-timeout-ms', '3000'] });
  try {
    const { leader, follower } = await cluster.roles();
    const clients = Array.from({ length: 4 }, () => cluster.client());
    let is_over = false;
    const loads = clients.map(async (client, i) => {
      for (let n = 0; !is_over; n++) {
        await client.request(`{"op":"put","key":"${i}","value":"${n}"}`);
        await pause(BETWEEN_REQUESTS_MS * (1 + Math.random()));
      }
    });
    const pages = await opened(browser, `http://${follower.address}:${follower.http_port}/`);
    await pause(BEFORE_MS);
    await leader.kill();
    await pause(AFTER_MS);
    await save('live', pages);
    is_over = true;
    await Promise.all(loads);
  } finally {
    await cluster.release();
  }
}

async function program(browser: Browser): Promise<void> {
  const cluster = await Cluster.create({ nodes: 3, flags: ['--leader-timeout-ms', '3000'] });
  try {
    const machines = await NotesMachine.on(cluster);
    await Promise.all(
      machines.map((one) => one.node.start(...one.flags(`${one.directory}/`), '--keep-ignore', 'notes.py')),
    );
    await Promise.all(machines.map((one) => one.untilReady()));
    const [primary, replica] = await byRole(machines);
    const page = await browser.newPage(SIZES.wide);
    await page.goto(`http://${replica.node.address}:${replica.node.http_port}/`);
    const writeFor = async (duration_ms: number): Promise<void> => {
      const until_ms = performance.now() + duration_ms;
      while (performance.now() < until_ms) {
        await replica.write('a note');
        await pause(BETWEEN_NOTES_MS);
      }
    };
    await writeFor(BEFORE_MS);
    await primary.node.kill();
    await byRole(machines);
    await writeFor(2 * AFTER_MS);
    await save('program', [['wide', page]]);
  } finally {
    await cluster.release();
  }
}

/** The position in lesson 3 at which a Promise reports the accepted value. */
const REPORT = '#lesson=adoption&at=13';

async function laboratory(browser: Browser): Promise<void> {
  const pages = await opened(browser, `file://${laboratoryFile()}${REPORT}`, LABORATORY_SIZES);
  for (const [, page] of pages) await page.getByRole('button', { name: 'Promise from node 1' }).waitFor();
  await pause(ANIMATION_MS);
  await save('laboratory', pages);
}

const SUBJECTS = { laboratory, live, program };
const wanted = process.argv.slice(2);

await mkdir(PICTURES, { recursive: true });
const browser = await startBrowser();
try {
  for (const [name, draw] of Object.entries(SUBJECTS)) {
    if (wanted.length === 0 || wanted.includes(name)) await draw(browser);
  }
} finally {
  await browser.close();
}
