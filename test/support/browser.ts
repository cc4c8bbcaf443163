import { chromium, type Browser, type Page } from 'playwright-core';
import { findOnPath } from './process.js';
import { describeUnless, lacks } from './skipping.js';

/** The executable names that distributions use. */
const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'chrome'] as const;

const PROGRAM = NAMES.map(findOnPath).find((place) => place !== undefined);

/** `describe`, skipped if no browser is installed. */
export function describePages(title: string, body: (this: Mocha.Suite) => void): void {
  describeUnless(lacks('chromium', PROGRAM !== undefined))(title, body);
}

/** Starts a browser with background networking disabled. */
export function startBrowser(): Promise<Browser> {
  if (PROGRAM === undefined) throw new Error('no browser is installed');
  const quiet = ['quic', 'background-networking', 'component-update', 'sync'];
  return chromium.launch({ executablePath: PROGRAM, args: quiet.map((feature) => `--disable-${feature}`) });
}

/** Hides or shows a tab. A headless browser treats every page as visible, so this sets the page's own state. */
export async function setHidden(page: Page, is_hidden: boolean): Promise<void> {
  await page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${is_hidden}, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'))`);
}
