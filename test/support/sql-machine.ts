import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, PROJECT } from './process.js';
import { ProgramMachine } from './program-machine.js';

/** Runs `sql_server.py`, which executes the statements that it receives. */
export class SqlMachine extends ProgramMachine {
  readonly database = join(this.path, 'data.db');
  readonly #startup = join(this.directory, 'startup.py');

  override install(): void {
    mkdirSync(this.path, { recursive: true });
  }

  get command(): string[] {
    return [
      'python3',
      `${PROJECT}test/system/integration/sql_server.py`,
      `${this.port}`,
      this.database,
      this.#startup,
    ];
  }

  /** Sets Python code that the program executes before it listens. */
  onStartup(code: string): void {
    writeFileSync(this.#startup, code);
  }

  async sql(statement: string): Promise<unknown> {
    return (await fetch(this.url, { method: 'POST', body: statement })).json();
  }

  /** Retries a query that a failover may interrupt. */
  rows(): Promise<unknown> {
    return eventually('a response', () => this.sql('select v from t').catch(() => undefined));
  }

  /** Waits until the node is not ready, for the given reason. */
  async notReady(reason: RegExp): Promise<void> {
    await eventually(`the reason ${reason}`, async () => {
      // With a cluster key, /readyz omits the details.
      const is_unready = (await this.node.get('/readyz')).status === 503;
      return is_unready && reason.test(String((await this.node.status())?.reason)) ? true : undefined;
    });
  }
}
