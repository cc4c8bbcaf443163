import { mkdir } from 'node:fs/promises';
import type { Browser, Page } from 'playwright-core';
import { laboratoryFile } from '../../src/server/http/laboratory.js';
import { startBrowser } from '../support/browser.js';
import { Cluster } from '../support/cluster.js';
import { NotesMachine } from '../support/notes-machine.js';
import { byRole } from '../support/program-machine.js';
import { PROJECT } from '../support/project.js';

/**
 * Generates docs/pictures: the status page after the failover of an application and of a program, and the laboratory.
 *
 * Usage: npm run build && node --import tsx test/pages/pictures.ts
 */
const DIRECTORY = `${PROJECT}docs/pictures`;

const SIZES = {
  wide: { viewport: { width: 1100, height: 800 }, colorScheme: 'light' },
  narrow: { viewport: { width: 380, height: 800 }, colorScheme: 'dark' },
} as const;

/** The duration of the load before and after the leader is killed. */
const BEFORE_MS = 40_000;
const AFTER_MS = 8_000;
const BETWEEN_REQUESTS_MS = 4;
const BETWEEN_NOTES_MS = 100;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

type Named = readonly [name: string, page: Page];

/** Opens the URL once in each size. */
function opened(browser: Browser, url: string): Promise<Named[]> {
  const open = async ([size, options]: [string, (typeof SIZES)[keyof typeof SIZES]]): Promise<Named> => {
    const page = await browser.newPage(options);
    await page.goto(url);
    return [size, page];
  };
  return Promise.all(Object.entries(SIZES).map(open));
}

async function save(name: string, pages: readonly Named[]): Promise<void> {
  for (const [size, page] of pages) {
    await page.screenshot({ path: `${DIRECTORY}/${name}-${size}.png`, fullPage: true });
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

async function laboratory(browser: Browser): Promise<void> {
  const pages = await opened(browser, `file://${laboratoryFile()}`);
  for (const [, page] of pages) {
    await page.getByLabel('Lesson').selectOption('The normal case');
    await page.getByRole('textbox', { name: 'A value for the log' }).fill('hello');
    await page.getByRole('button', { name: 'Send' }).click();
    await page.getByRole('button', { name: 'AcceptRequest from node 0 to node 1' }).waitFor();
    await page.getByRole('button', { name: 'Next' }).click();
    await pause(1_000);
  }
  await save('laboratory', pages);
}

await mkdir(DIRECTORY, { recursive: true });
const browser = await startBrowser();
try {
  await laboratory(browser);
  await live(browser);
  await program(browser);
} finally {
  await browser.close();
}
