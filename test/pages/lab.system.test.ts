import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { laboratoryFile, serveLaboratory, type ServedLaboratory } from '../../src/server/http/laboratory.js';
import { newAgent } from '../../src/core/agent.js';
import { config } from '../../tools/lab/make.js';
import { StepRecorder } from '../../tools/replay/step-recorder.js';
import { RecordingWriter } from '../../src/recording/text.js';
import { PROJECT } from '../support/project.js';
import { describePages, startBrowser } from '../support/browser.js';

/** The subset of the DOM that the evaluated functions use. */
interface DomElement {
  readonly value: string;
  readonly max: string;
  readonly textContent: string;
  readonly scrollHeight: number;
  readonly clientHeight: number;
  click(): void;
  getBoundingClientRect(): Record<'left' | 'right' | 'top' | 'bottom', number>;
}
declare const document: {
  readonly documentElement: { readonly scrollWidth: number; readonly clientWidth: number };
  querySelector(selector: string): DomElement | null;
  querySelectorAll(selector: string): Iterable<DomElement>;
};

/** Exceeds the number of steps in any lesson. */
const MAX_STEPS = 30;

const DESKTOP = { width: 1366, height: 768 };
const PHONE = { width: 390, height: 844 };

/** The lessons of release 0.7.0, whose ids are in shared links. */
const EARLIER_LESSONS = [
  'normal-case',
  'promise-on-disk',
  'duel',
  'hole',
  'asleep',
  'accepted-is-not-chosen',
  'two-at-round-zero',
  'most-votes',
  'counted-twice',
  'before-the-disk',
];

/** Returns a file with the output of Share in release 0.7.0. */
const shared = (name: string): string => readFileSync(`${PROJECT}test/pages/lab-0.7.0/${name}`, 'utf8');

describePages('pages: laboratory', function () {
  this.timeout(120_000);
  let browser: Browser;
  let served: ServedLaboratory;
  /** The served laboratory page, shared by the tests. */
  let page: Page;
  const errors: string[] = [];
  /** Further servers. One that is left open after a failure would keep the process alive. */
  const servers: ServedLaboratory[] = [];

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
    for (const server of [served, ...servers]) await server.close();
  });

  async function open(url = served.url, viewport = DESKTOP): Promise<Page> {
    const page = await browser.newPage({ reducedMotion: 'reduce', viewport });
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
    (await page.locator('.node, .vote-table, .packets').allInnerTexts()).join('\n');

  const logOf = (page: Page, node: number): Promise<string> =>
    page.getByRole('list', { name: `Log of node ${node}` }).innerText();

  it('takes a reader through the first lesson with the keyboard alone', async () => {
    const own = await open(`file://${laboratoryFile()}`);
    const { keyboard } = own;
    const activate = (name: string): Promise<void> => own.getByRole('button', { name }).press('Enter');
    await keyboard.press('ArrowRight');
    await own.getByRole('textbox', { name: 'A value for the log' }).fill('two cups <b>tea</b>');
    await keyboard.press('Enter');
    await activate('AcceptRequest from node 0 to node 1');
    await activate('Show the JSON');
    expect(JSON.parse(await own.locator('dialog pre').innerText())).to.include({
      type: 4,
      value: 'two cups <b>tea</b>',
    });
    await keyboard.press('Escape');
    await activate('AcceptRequest from node 0 to node 2');
    await activate('Drop');
    await own.getByRole('group', { name: 'Prediction' }).waitFor();
    await keyboard.press('b');
    await own
      .getByRole('row', { name: 'two cups <b>tea</b> accepted accepted – ✓ chosen: 2 of 3' })
      .waitFor();
    await keyboard.press('ArrowRight');
    await own.getByText('You chose B: The leader waits for node 2.').waitFor();
    await own.getByText('In fact: The leader acknowledges the write. It needs a majority').waitFor();
    expect(await logOf(own, 0)).to.match(/two cups <b>tea<\/b>.*known chosen/s);
    await keyboard.press('ArrowRight');
    await activate('Source: countVote()');
    await own.getByRole('dialog').getByText('function countVote(').waitFor();
    await keyboard.press('Escape');
    await activate('Read more in docs/design/paxos.md');
    await own.getByRole('dialog').getByText('a majority has accepted it in the same round').waitFor();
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

  /** What the page shows at one step. */
  interface Screen {
    readonly text: string;
    /** Whether the window or the lesson's text scrolls. */
    readonly scrolls: boolean;
    /** Whether a message covers a card or another message. */
    readonly overlaps: boolean;
    /** Whether a node or a choice of a prediction is outside the window, or behind the controls. */
    readonly hides: boolean;
  }

  /**
   * Completes a lesson inside the page, which is faster than driving it from here. Clicks the highlighted
   * element and its highlighted menu item, or else the first choice of a prediction, or else Next.
   */
  const play = (page: Page): Promise<Screen[]> =>
    page.evaluate(async (max_steps) => {
      const screens: Screen[] = [];
      const marked =
        '.client.wanted [type=submit], .node.wanted > button, .packet.wanted, .prediction button';
      while (screens.length < max_steps) {
        const boxes = [...document.querySelectorAll('.node, .client, .packet')].map((one) =>
          one.getBoundingClientRect(),
        );
        const bottom = document.querySelector('.controls')?.getBoundingClientRect().top ?? 0;
        screens.push({
          hides: [...document.querySelectorAll('.node, .prediction button')]
            .map((one) => one.getBoundingClientRect())
            .some((box) => box.top < 0 || box.bottom > bottom),
          text: document.querySelector('.story')?.textContent ?? '',
          scrolls: [...document.querySelectorAll('html, .story, .vote-table')].some(
            (one) => one.scrollHeight > one.clientHeight,
          ),
          overlaps: boxes.some((a, i) =>
            boxes
              .slice(0, i)
              .some((b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom),
          ),
        });
        const slider = document.querySelector('.controls [type=range]');
        if (slider?.value === slider?.max) break;
        (document.querySelector(marked) ?? document.querySelector('.controls .main'))?.click();
        await new Promise((resolve) => setTimeout(resolve));
        document.querySelector('.menu .wanted')?.click();
        await new Promise((resolve) => setTimeout(resolve));
      }
      return screens;
    }, MAX_STEPS);

  it('plays every lesson to its rule within 1366×768, and loses a value only without a rule', async () => {
    const lessons = page.getByLabel('Lesson');
    const names = await lessons.locator('optgroup:not(:last-child) option').allInnerTexts();
    const losing = await lessons.locator('optgroup:nth-child(2) option').allInnerTexts();
    expect(losing).to.have.length.within(1, names.length - 1);
    await lessons.selectOption({ index: 0 });
    for (const [i, name] of names.entries()) {
      const screens = await play(page);
      const text = screens.map((screen) => screen.text).join('\n');
      expect(text, name).to.match(
        new RegExp(`^Lesson ${i + 1} of .*Predict:.*(you predicted|In fact):`, 's'),
      );
      expect(screens.at(-1)?.text, name).to.match(/The rule:.*docs\/design\/paxos\.md.*Source:/);
      expect(text.includes('A value is lost'), name).to.equal(losing.includes(name));
      expect(
        screens.filter(({ scrolls, overlaps }) => scrolls || overlaps),
        name,
      ).to.deep.equal([]);
      // This opens the next lesson.
      await page.evaluate(() => document.querySelector('.controls .main')?.click());
    }
  });

  it('shows each prediction together with the nodes on a phone', async () => {
    const phone = await open(served.url, PHONE);
    const names = await phone
      .getByLabel('Lesson')
      .locator('optgroup:not(:last-child) option')
      .allInnerTexts();
    for (const name of names) {
      await phone.getByLabel('Lesson').selectOption(name);
      const screens = await play(phone);
      expect(screens.at(-1)?.text, name).to.include('The rule:');
      const faulty = screens.filter(({ hides, overlaps }) => hides || overlaps);
      expect(faulty, name).to.deep.equal([]);
      expect(await overflowOf(phone), name).to.equal(0);
    }
    await phone.close();
  });

  it('adapts the diagram to a window that is resized while the page starts', async () => {
    const own = await browser.newPage({ viewport: DESKTOP });
    // The page subscribes to changes of the window only after its first frame.
    await own.clock.install({ time: 0 });
    await own.clock.pauseAt(3_600_000);
    await own.goto(served.url);
    await own.setViewportSize(PHONE);
    // A screenshot renders a frame, in which the browser reports the change.
    await own.screenshot();
    await own.clock.resume();
    await own.locator('.links[viewBox^="0 0 448 "]').waitFor({ state: 'attached' });
    await own.close();
  });

  it('opens the lesson links of release 0.7.0, at any position', async () => {
    for (const [i, id] of EARLIER_LESSONS.entries()) {
      await page.goto(`${served.url}#lesson=${id}&at=${1 + 5 * i}`);
      await page.waitForFunction((wanted) => document.querySelector('nav select')?.value === wanted, id);
      expect(await page.locator('.clock').innerText(), id).to.match(/^step [1-9]/);
    }
  });

  it('follows a link although the page records its previous position at the same moment', async () => {
    await page.goto(`${served.url}#lesson=duel&at=1`);
    await page.waitForFunction(() => document.querySelector('nav select')?.value === 'duel');
    await page.evaluate(`{
      const previous = location.href;
      location.hash = '#lesson=hole&at=1';
      history.replaceState(null, '', previous);
    }`);
    await page.waitForFunction(() => document.querySelector('nav select')?.value === 'hole');
  });

  it('opens a link and a scenario that release 0.7.0 has shared', async () => {
    await page.goto(`${served.url}${shared('link.txt').trim()}`);
    await page.getByRole('article', { name: 'Node 2' }).getByText('down').waitFor();
    const linked = await seen(page);
    expect(await logOf(page, 1)).to.include('hello');
    await page.getByRole('button', { name: 'Open' }).click();
    await page.getByLabel('Or its text').fill(shared('scenario.txt'));
    await page.getByRole('button', { name: 'Open it' }).click();
    for (const name of ['Show me', 'Next', 'Next']) await page.getByRole('button', { name }).click();
    expect(await seen(page)).to.equal(linked);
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
    servers.push(lab);
    const own = await open(lab.url);
    await own.getByText('node 2: 10.0.0.1:7002').waitFor();
    await own.getByRole('button', { name: 'Next' }).click();
    await own.getByText('It starts an election in round 1.').waitFor();
    const unrecorded = own.getByRole('article', { name: 'Node 1' });
    expect(await unrecorded.innerText()).to.match(/^Node 1\s+not recorded$/);
    expect(await overflowOf(own)).to.equal(0);
    await own.getByRole('button', { name: 'Back' }).click();
    await own.getByRole('article', { name: 'Node 2' }).getByText('no leader').waitFor();
    await own.close();
  });

  it('shows the error in an invalid scenario', async () => {
    await page.getByRole('button', { name: 'Open' }).click();
    await page.getByLabel('Or its text').fill('> cluster 3\n> start all\n> crash 7');
    await page.getByRole('button', { name: 'Open it' }).click();
    await page.getByRole('alert').getByText('there is no agent "7"').waitFor();
  });
});
