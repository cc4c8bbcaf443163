import { expect } from 'chai';
import type { Client } from '../../clients/typescript/index.js';
import { eventually, PROJECT } from './process.js';

/** `alarm-app.ts`, as an `--app` command. */
export const ALARM_APP = `'${process.execPath}' '${PROJECT}dist/test/support/alarm-app.js'`;

/** Collects and checks the alarms that have fired in `alarm-app.ts`. */
export class FiredAlarms {
  /** The delay of each alarm after its due time, in firing order. */
  readonly late_ms = new Map<string, number>();

  constructor(private readonly client: Client) {}

  /** Fetches newly fired alarms, and checks that none fired twice or early. */
  async poll(): Promise<number> {
    const { value } = await this.client.read(`heard ${this.late_ms.size}`);
    for (const text of JSON.parse(value) as string[]) {
      const [name = '', late_ms] = text.split(' ');
      expect(this.late_ms.has(name), `${name} fired twice`).to.equal(false);
      expect(Number(late_ms), `${name} fired early or was never set`).to.be.at.least(0);
      this.late_ms.set(name, Number(late_ms));
    }
    return this.late_ms.size;
  }

  /** Waits until `count` alarms have fired. */
  async until(count: number): Promise<void> {
    const poll = async (): Promise<true | undefined> => ((await this.poll()) >= count ? true : undefined);
    await eventually(`${count} alarms`, poll, { timeout_ms: 60_000, seen: () => this.late_ms.size });
  }
}
