/** Asks the person at the terminal to write and to check. */
import { once } from 'node:events';
import { standardError } from '../../common/output.js';
import { paragraph } from '../terminal/columns.js';
import { isYes, type Prompt } from '../terminal/prompt.js';
import type { CheckResult, Probe } from './drill.js';

/** Shows a question, and resolves to the answer. Rejects at an interruption and at the end of the input. */
export async function ask(prompt: Prompt, question: string, interruption: AbortSignal): Promise<string> {
  interruption.throwIfAborted();
  standardError.write(`${paragraph(question).trimEnd()} `);
  const answered = new AbortController();
  const interrupted = once(interruption, 'abort', { signal: answered.signal }).then(() => undefined);
  const answer = await Promise.race([prompt.readLine(), interrupted]).finally(() => answered.abort());
  if (answer !== undefined) return answer;
  standardError.write('\n');
  throw new Error('the terminal has no more input');
}

export class ManualProbe implements Probe {
  readonly is_manual = true;
  readonly #ask: (question: string) => Promise<string>;

  constructor(askUser: (question: string) => Promise<string>) {
    this.#ask = askUser;
  }

  async write(id: string, address: string): Promise<string | undefined> {
    const is_confirmed = await this.#askUntilAnswered(
      `Through the proxy at ${address}, create data of each kind, such as a record, an upload and a setting, ` +
        `and name it ${id}. Answer as soon as you are done. Has the program accepted all of it?`,
    );
    return is_confirmed ? undefined : 'you have reported an error';
  }

  /** Asks once for all writes, and for each of them only if something is missing. */
  async check(ids: readonly string[], address: string): Promise<CheckResult> {
    const has_all = await this.#askUntilAnswered(
      `Reload from ${address}, bypassing any cache, and open the data named ${ids.join(', ')}. Is all of it there?`,
    );
    if (has_all) return { missing: [] };
    if (ids.length === 1) return { missing: ids };
    const missing: string[] = [];
    for (const id of ids) {
      const is_there = await this.#askUntilAnswered(`Is all data named ${id} there?`);
      if (!is_there) missing.push(id);
    }
    return missing.length > 0 ? { missing } : this.check(ids, address);
  }

  /** There is no default, so that a stray Enter neither crashes the program nor passes a check. */
  async #askUntilAnswered(question: string): Promise<boolean> {
    let answer = await this.#ask(`${question} [y/n]`);
    while (!isYes(answer) && !/^no?$/i.test(answer)) answer = await this.#ask('Answer y or n:');
    return isYes(answer);
  }
}
