import { expect } from 'chai';
import type { Browser, Locator, Page } from 'playwright-core';
import { serveLaboratory, type ServedLaboratory } from '../../src/server/http/laboratory.js';
import { describePages, setHidden, startBrowser } from '../support/browser.js';
import { eventually } from '../support/process.js';

const DESKTOP = { width: 1366, height: 768 };
const SMALL_PHONE = { width: 360, height: 740 };

/** Exceeds the steps of an election, a client's timeout and a write. */
const MAX_STEPS = 200;

describePages("pages: the laboratory and the reader's work", function () {
  this.timeout(60_000);
  let browser: Browser;
  let served: ServedLaboratory;
  let page: Page;
  const errors: string[] = [];

  before(async () => {
    [browser, served] = await Promise.all([
      startBrowser(),
      serveLaboratory({ address: '127.0.0.1', port: '0' }),
    ]);
  });

  beforeEach(async () => {
    page = await browser.newPage({ reducedMotion: 'reduce', viewport: DESKTOP });
    page.setDefaultTimeout(10_000);
    page.on('pageerror', ({ message }) => errors.push(message));
    await page.goto(served.url);
    await page.waitForURL(/#lesson=/);
  });

  afterEach(async () => {
    await page.close();
    expect(errors.splice(0)).to.deep.equal([]);
  });

  after(async () => {
    await browser.close();
    await served.close();
  });

  const button = (name: string | RegExp): Locator => page.getByRole('button', { name });
  const input = (): Locator => page.getByRole('textbox', { name: 'A value for the log' });
  const seen = async (): Promise<string> =>
    (await page.locator('.lesson-text, .node, .vote-table, .packets, .clock').allInnerTexts()).join('\n');
  const focused = (): Promise<string> => page.locator(':focus').innerText();

  async function send(value: string): Promise<void> {
    await input().fill(value);
    await input().press('Enter');
  }

  async function onNode(node: number, action: string): Promise<void> {
    await button(new RegExp(`^Node ${node}`)).click();
    await page.getByRole('dialog').getByRole('button', { name: action }).click();
  }

  async function stepUntil(wanted: Locator): Promise<void> {
    for (let i = 0; i < MAX_STEPS && (await wanted.count()) === 0; i++) {
      await page.evaluate(`document.querySelector('.controls .next').click()`);
    }
    await wanted.first().waitFor({ state: 'attached' });
  }

  const acknowledged = (value: string): Locator => page.getByText(`“${value}” acknowledged`);

  async function openText(text: string): Promise<void> {
    await button('Open').click();
    await page.getByLabel('Or its text').fill(text);
    await button('Open it').click();
  }

  /** Opens a sandbox in which node 0 leads and has acknowledged one value. */
  async function openSandbox(nodes = 3): Promise<void> {
    await openText(`> cluster ${nodes}\n> start all\n> elect 0`);
    await button('Next').click();
    await send('first');
    await stepUntil(acknowledged('first'));
  }

  /** Waits until the address equals the link that Share offers. */
  async function addressSettled(): Promise<void> {
    await button('Share').click();
    const link = page.getByLabel('A link');
    await eventually('a current address', async () => (await link.inputValue()) === page.url() || undefined);
    await button('Close').click();
  }

  async function expectSameAfterReload(marker: Locator): Promise<void> {
    const before = await seen();
    await addressSettled();
    await page.reload();
    await marker.first().waitFor();
    expect(await seen()).to.equal(before);
  }

  /** Takes the first lesson up to its prediction. */
  async function reachPrediction(value: string): Promise<void> {
    await button('Next').click();
    await send(value);
    await button('Show me').click();
  }

  it("restores the reader's value and prediction in a lesson after a reload", async () => {
    await reachPrediction('my own value');
    await button('The leader waits for node 2').click();
    await button('Next').click();
    await expectSameAfterReload(acknowledged('my own value'));
    await page.getByText('You chose B').waitFor();
  });

  it('restores a run that has left its lesson, and the way back to the lesson', async () => {
    await reachPrediction('mine');
    const lesson = await seen();
    await onNode(1, 'Kill');
    await expectSameAfterReload(page.getByText('You have left the script'));
    await button('Back to the lesson').click();
    expect(await seen()).to.equal(lesson);
  });

  it('restores a run that is reloaded while it plays', async () => {
    await page.getByLabel('Lesson').selectOption('Three nodes');
    await addressSettled();
    const start = page.url();
    await page.getByLabel('Speed').selectOption('quick');
    await button('Play').click();
    await page.waitForURL(({ href }) => href !== start);
    await button('Pause').waitFor();
    await page.reload();
    await page.getByRole('heading', { name: 'Sandbox' }).waitFor();
    expect(await page.locator('.clock').innerText()).to.not.equal('0 ms');
  });

  it('stops playing in a hidden tab', async () => {
    await openSandbox();
    await onNode(1, 'Pause');
    await button('Play').click();
    await page.locator('[aria-pressed=true]').waitFor();
    await setHidden(page, true);
    await button('Play').waitFor();
  });

  it("returns to a run with the browser's Back button after a reset", async () => {
    await openSandbox(5);
    await addressSettled();
    const run = await seen();
    await button('Reset').click();
    await page.getByText('empty log').nth(4).waitFor();
    await addressSettled();
    await page.goBack();
    await acknowledged('first').waitFor();
    expect(await seen()).to.equal(run);
  });

  it('leaves a link that it cannot open in the address', async () => {
    const url = `${served.url}#lesson=unknown&at=3`;
    await page.goto(url);
    await page.reload();
    await page.getByRole('alert').getByText('there is no lesson "unknown"').waitFor();
    await page.evaluate('new Promise((done) => requestAnimationFrame(() => setTimeout(done)))');
    expect(page.url()).to.equal(url);
  });

  it('cannot step back before the start of the nodes', async () => {
    await page.getByLabel('Lesson').selectOption('Three nodes');
    expect(await button('Back').isDisabled()).to.equal(true);
    await page.keyboard.press('ArrowLeft');
    await send('x');
    await stepUntil(acknowledged('x'));
  });

  it('delivers a value that is sent while the leader is paused', async () => {
    await openSandbox();
    await onNode(0, 'Pause');
    await send('second');
    expect(await page.getByRole('alert').count()).to.equal(0);
    await stepUntil(acknowledged('second'));
  });

  it('shows a chosen value unchanged when similar ones arrive', async () => {
    await openSandbox();
    const values = [
      'the quick brown fox jumps',
      'the quick brown dog jumps',
      'the quick brown cat jumps',
      '[1]',
    ];
    for (const value of values) await send(value);
    expect(await page.locator('.vote-table tbody th').allInnerTexts()).to.deep.equal(['first', ...values]);
  });

  for (const nodes of [3, 5]) {
    it(`shows the votes of ${nodes} nodes and the result on a small phone`, async () => {
      await openSandbox(nodes);
      await page.setViewportSize(SMALL_PHONE);
      const clipped = `[...document.querySelectorAll('.vote-table, .vote-table td, .vote-table thead th')]
        .filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.textContent)`;
      expect(await page.evaluate(clipped)).to.deep.equal([]);
    });
  }

  it('points to the choices of a prediction that are behind the controls in a low window', async () => {
    await page.setViewportSize({ width: 360, height: 640 });
    await reachPrediction('a');
    await button('More').click();
    await button('More').waitFor({ state: 'detached' });
    const last = await page.locator('.prediction button').last().boundingBox();
    const controls = await page.locator('.controls').boundingBox();
    expect((last?.y ?? NaN) + (last?.height ?? NaN)).to.be.at.most(controls?.y ?? 0);
  });

  it('reconnects one node', async () => {
    await openSandbox();
    for (const node of [1, 2]) await onNode(node, 'Disconnect');
    await onNode(1, 'Reconnect');
    expect(await page.locator('.node .faults').allTextContents()).to.deep.equal(['', '', 'disconnected']);
  });

  it('forgets a prediction when the reader steps back and skips it', async () => {
    await reachPrediction('a');
    await button('The leader waits for node 2').click();
    for (const name of ['Back', 'Skip', 'Next']) await button(name).click();
    expect(await page.locator('.outcome').innerText()).to.match(/^Outcome:/);
  });

  it('moves the focus to the next action when its control disappears', async () => {
    await button('Next').click();
    await send('a');
    expect(await focused()).to.match(/from node 0 to node 2/);
    await page.keyboard.press('Enter');
    await button('Drop').press('Enter');
    expect(await page.locator('.prediction :focus').innerText()).to.include('The leader acknowledges');
  });

  it('retains the text of an invalid scenario, and the run behind the dialog', async () => {
    await reachPrediction('mine');
    const run = await seen();
    const text = '> cluster 3\n> strat all';
    await openText(text);
    await page.getByRole('dialog').getByRole('alert').getByText('there is no command "strat"').waitFor();
    expect(await page.getByLabel('Or its text').inputValue()).to.equal(text);
    await button('Close').click();
    expect(await seen()).to.equal(run);
  });
});
