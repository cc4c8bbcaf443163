import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { laboratoryFile, serveLaboratory, type ServedLaboratory } from '../../src/server/http/laboratory.js';
import { newAgent } from '../../src/core/agent.js';
import { config } from '../../tools/lab/make.js';
import { StepRecorder } from '../../tools/replay/step-recorder.js';
import { RecordingWriter } from '../../src/recording/text.js';
import { itSlow } from '../support/depth.js';
import { describePages, startBrowser } from '../support/browser.js';

/** The subset of the DOM that the evaluated functions use. */
interface DomElement {
  readonly value: string;
  readonly max: string;
  readonly textContent: string;
  click(): void;
}
declare const document: {
  readonly documentElement: { readonly scrollWidth: number; readonly clientWidth: number };
  querySelector(selector: string): DomElement | null;
  querySelectorAll(selector: string): Iterable<DomElement>;
};

/** Exceeds the number of steps in any lesson. */
const MAX_STEPS = 100;

describePages('pages: laboratory', function () {
  this.timeout(60_000);
  let browser: Browser;
  let served: ServedLaboratory;
  /** The served laboratory page, shared by the tests. */
  let page: Page;
  const errors: string[] = [];

  before(async () => {
    [browser, served] = await Promise.all([
      startBrowser(),
      serveLaboratory({ address: '127.0.0.1', port: '0' }),
    ]);
    page = await open();
  });

  afterEach(() => expect(errors.splice(0)).to.deep.equal([]));

  after(async () => {
    await browser.close();
    await served.close();
  });

  async function open(url = served.url): Promise<Page> {
    const page = await browser.newPage({ reducedMotion: 'reduce' });
    page.on('console', (line) => errors.push(line.text()));
    page.on('pageerror', (error) => errors.push(error.message));
    page.on('request', (request) => {
      if (!request.url().startsWith(url.replace(/#.*/, ''))) {
        errors.push(`unexpected request for ${request.url()}`);
      }
    });
    await page.goto(url);
    return page;
  }

  /** The horizontal overflow of the page, in pixels. */
  const overflowOf = (page: Page): Promise<number> =>
    page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);

  /** The visible state of the cluster. */
  const seen = async (page: Page): Promise<string> =>
    (await page.locator('.log-table table, .packets').allInnerTexts()).join('\n');

  const logOf = (page: Page, node: number): Promise<string> =>
    page.getByRole('list', { name: `Log of node ${node}` }).innerText();

  it('shows a submitted value being accepted and then chosen', async () => {
    const own = await open(`file://${laboratoryFile()}`);
    await own.getByRole('textbox', { name: 'A value for the log' }).fill('two cups <b>tea</b>');
    await own.getByRole('button', { name: 'Send' }).click();
    await own.getByRole('button', { name: 'AcceptRequest from node 0 to node 1' }).waitFor();
    const next = own.getByRole('button', { name: 'Next' });
    await next.click();
    expect(await logOf(own, 1)).to.match(/two cups <b>tea<\/b>.*accepted/s);
    await next.click();
    await own.getByText('received: “two cups <b>tea</b>”').waitFor();
    expect(await logOf(own, 0)).to.match(/two cups <b>tea<\/b>.*known chosen/s);
    await own.close();
  });

  it('steps backwards, and restores the same state from a shared link', async () => {
    await page.getByLabel('Lesson').selectOption('Three nodes');
    const before: string[] = [];
    for (let i = 0; i < 12; i++) {
      before.push(await seen(page));
      await page.keyboard.press('ArrowRight');
    }
    const last = await seen(page);
    expect(new Set(before).size).to.be.above(6);
    for (const earlier of before.reverse().slice(0, 6)) {
      await page.getByRole('button', { name: 'Back' }).click();
      expect(await seen(page)).to.equal(earlier);
    }
    for (let i = 0; i < 6; i++) await page.keyboard.press('ArrowRight');
    expect(await seen(page)).to.equal(last);
    await page.getByRole('button', { name: 'Share' }).click();
    const link = page.getByLabel('A link');
    await page.waitForFunction(() => document.querySelector('dialog input')?.value !== '');
    const other = await open(await link.inputValue());
    await other.getByRole('heading', { name: 'Sandbox' }).waitFor();
    expect(await seen(other)).to.equal(last);
    const scenario = await page.getByLabel('A scenario').inputValue();
    expect(scenario).to.match(/^> cluster 3\n> start all\n> timer 0 leader/);
    await other.close();
    await page.keyboard.press('Escape');
  });

  interface Finished {
    /** The number of user turns, and the violations that the page reported. */
    readonly turns: number;
    readonly verdicts: readonly string[];
    readonly is_over: boolean;
  }

  /**
   * Completes a lesson inside the page, which is faster than driving it from here. Clicks Next or, on the
   * user's turn, the highlighted element and then the highlighted menu item.
   */
  const finish = (page: Page): Promise<Finished> =>
    page.evaluate(async (max_steps) => {
      const verdicts: string[] = [];
      let turns = 0;
      for (let step = 0; step < max_steps; step++) {
        const slider = document.querySelector('.controls [type=range]');
        if (slider?.value === slider?.max) return { turns, verdicts, is_over: true };
        const is_user_turn = document.querySelector('.yours.open') !== null;
        if (is_user_turn) turns++;
        const marked =
          '.client.wanted [type=submit], .node.wanted > button, .packet.wanted, .network .wanted';
        document.querySelector(is_user_turn ? marked : '.controls .main')?.click();
        await new Promise((resolve) => setTimeout(resolve));
        document.querySelector('.menu .wanted')?.click();
        await new Promise((resolve) => setTimeout(resolve));
        for (const { textContent } of document.querySelectorAll('[role=alert]')) verdicts.push(textContent);
      }
      return { turns, verdicts, is_over: false };
    }, MAX_STEPS);

  itSlow('lets every lesson be completed, and loses a value in each mutant lesson', async () => {
    const lessons = page.getByLabel('Lesson');
    const names = await lessons.locator('optgroup:not(:last-child) option').allInnerTexts();
    const losing = await lessons.locator('optgroup:nth-child(2) option').allInnerTexts();
    expect(names).to.have.length.above(8);
    expect(losing).to.have.length.above(3);
    for (const name of names) {
      await lessons.selectOption(name);
      const { turns, verdicts, is_over } = await finish(page);
      expect(is_over, name).to.equal(true);
      expect(turns, name).to.be.above(0);
      const lost = verdicts.filter((text) => text.startsWith('A value is lost'));
      if (losing.includes(name)) expect(lost, name).to.not.be.empty;
      // Next leads to the following lesson, except in the last one.
      const following = names[names.indexOf(name) + 1];
      if (following === undefined) continue;
      await page.getByRole('button', { name: `Next lesson: ${following}` }).waitFor();
      await page.locator('.controls .main').click();
      await page.getByRole('heading', { name: following }).waitFor();
    }
  });

  /** Returns a recording of an agent that starts an election. */
  function recorded(): string {
    const lines: string[] = [];
    const writer = new RecordingWriter((line) => lines.push(line));
    writer.begin({ release: '1.2.3', made: '2030-01-01T00:00:00.000Z', why: 'A test', is_redacted: false });
    const tape = new StepRecorder(writer);
    const agent = newAgent(config(1));
    tape.step(agent, { type: 'start' }, 0);
    for (const timer of ['leader', 'election'] as const) tape.step(agent, { type: 'timer', timer }, 400);
    writer.end();
    return lines.join('');
  }

  it('opens a served recording and steps through it', async () => {
    const lab = await serveLaboratory({ address: '127.0.0.1', port: '0' }, recorded());
    const own = await open(lab.url);
    await own.getByText('node 2: 10.0.0.1:7002').waitFor();
    await own.getByRole('button', { name: 'Next' }).click();
    await own.getByText('Node 2 starts an election in round 1.').waitFor();
    const unrecorded = own.getByRole('article', { name: 'Node 1' });
    expect(await unrecorded.innerText()).to.match(/^Node 1\s+not recorded$/);
    expect(await overflowOf(own)).to.equal(0);
    await own.getByRole('button', { name: 'Back' }).click();
    await own.getByRole('article', { name: 'Node 2' }).getByText('no leader').waitFor();
    await own.close();
    await lab.close();
  });

  it('shows the error in an invalid scenario', async () => {
    await page.getByRole('button', { name: 'Open' }).click();
    await page.getByLabel('Or its text').fill('> cluster 3\n> start all\n> crash 7');
    await page.getByRole('button', { name: 'Open it' }).click();
    await page.getByRole('alert').getByText('there is no agent "7"').waitFor();
  });
});
