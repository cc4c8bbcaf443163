import { expect } from 'chai';
import type { Client } from '../../clients/typescript/index.js';
import { eventually, PROJECT } from './process.js';

/** `alarm-app.ts`, as an `--app` command. */
export const ALARM_APP = `'${process.execPath}' '${PROJECT}dist/test/support/alarm-app.js'`;

/** What the application of `alarm-app.ts` has heard, as somebody judges who has asked for it. */
export class FiredAlarms {
  /** How long after its time each was heard, in the order in which they were. */
  readonly late_ms = new Map<string, number>();

  constructor(private readonly client: Client) {}

  /** Takes what is new. Each alarm is heard once, and none before its time. */
  async poll(): Promise<number> {
    const { value } = await this.client.read(`heard ${this.late_ms.size}`);
    for (const text of JSON.parse(value) as string[]) {
      const [name = '', late_ms] = text.split(' ');
      expect(this.late_ms.has(name), `${name} is heard again`).to.equal(false);
      expect(Number(late_ms), `${name} is early, or nobody wanted it`).to.be.at.least(0);
      this.late_ms.set(name, Number(late_ms));
    }
    return this.late_ms.size;
  }

  /** Resolves when so many have been heard. */
  async until(count: number): Promise<void> {
    const poll = async (): Promise<true | undefined> => ((await this.poll()) >= count ? true : undefined);
    await eventually(`${count} alarms`, poll, { timeout_ms: 60_000, seen: () => this.late_ms.size });
  }
}
