import { chromium, type Browser } from 'playwright-core';
import { findOnPath } from './process.js';

/** The executable names that distributions use. */
const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'chrome'] as const;

const PROGRAM = NAMES.map(findOnPath).find((place) => place !== undefined);

/** Marks the title as skipped if no browser is installed. */
export function browserTitle(title: string): string {
  return PROGRAM === undefined ? `${title} (skipped: no chromium)` : title;
}

/** `describe`, skipped if no browser is installed. */
export function describePages(title: string, body: (this: Mocha.Suite) => void): void {
  if (PROGRAM === undefined) describe.skip(title, body);
  else describe(title, body);
}

/** Starts a browser with background networking disabled. */
export function startBrowser(): Promise<Browser> {
  if (PROGRAM === undefined) throw new Error('no browser is installed');
  const quiet = ['quic', 'background-networking', 'component-update', 'sync'];
  return chromium.launch({ executablePath: PROGRAM, args: quiet.map((feature) => `--disable-${feature}`) });
}
