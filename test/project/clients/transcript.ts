import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import type { TestCredentials } from '../../support/credentials.js';
import { FakeNode, STEP_TIMEOUT_MS, type FakeConnection } from './fake-node.js';
import { Driver, RunningProgram } from './programs.js';
import type { Language, Program } from './languages.js';

/** One line of the transcript, with its number for error messages. */
export interface Step {
  readonly line: number;
  readonly text: string;
}

export interface Scenario {
  readonly title: string;
  readonly steps: readonly Step[];
}

/** Reads the transcript: `== title` begins a scenario, `#` a comment. */
export function readTranscript(path: URL): Scenario[] {
  const scenarios: { title: string; steps: Step[] }[] = [];
  for (const [i, text] of readFileSync(path, 'utf8').split('\n').entries()) {
    if (text.trim() === '' || text.startsWith('#')) continue;
    if (text.startsWith('== ')) scenarios.push({ title: text.slice(3), steps: [] });
    else scenarios.at(-1)!.steps.push({ line: i + 1, text });
  }
  return scenarios;
}

/** Twice this length exceeds the maximum value size. */
const BIG = 'x'.repeat(600_000);

/** Longer than one TLS record. */
const LONG = 'x'.repeat(17_000);

/** The factor for the timeouts of calls with a key, which must also cover TLS handshakes on a busy machine. */
const TLS_PACE = 12;
/** Those timeouts must still expire before the client abandons an unresponsive node. */
const TLS_SILENCE_MS = 12_000;

let plays = 0;

/** Plays one scenario by acting as the nodes and issuing the calls. */
export class Player {
  readonly #language: Language;
  readonly #driver: Driver;
  readonly #lock: TestCredentials | undefined;
  readonly #nodes = new Map<string, FakeNode>();
  readonly #connections = new Map<string, FakeConnection>();
  readonly #clients = new Set<string>();
  #program: RunningProgram | undefined;
  /** Makes names unique, so that results left over from one scenario cannot match another. */
  readonly #prefix = `${++plays}/`;

  /** With `lock`, the nodes use that cluster key and require a token. */
  constructor(language: Language, driver: Driver, lock?: TestCredentials) {
    this.#language = language;
    this.#driver = driver;
    this.#lock = lock;
  }

  /** The program's standard output and standard error. */
  get output(): string {
    return `${this.#program?.stdout ?? ''}${this.#program?.stderr ?? ''}`;
  }

  async play(scenario: Scenario): Promise<void> {
    const names = new Set(scenario.steps.flatMap(({ text }) => text.match(/(?<=^|\$| )[A-C]\b/g) ?? []));
    for (const name of names) this.#nodes.set(name, await FakeNode.start(this.#lock));
    try {
      for (const step of scenario.steps) await this.#playStep(step);
    } finally {
      await this.#cleanUp();
    }
  }

  /** Releases all resources, even after a failure. An open listener would keep the test process alive. */
  async #cleanUp(): Promise<void> {
    this.#program?.kill();
    for (const client of this.#clients) {
      this.#driver.send({ do: 'close', client, call: `end of ${client}` });
    }
    for (const node of this.#nodes.values()) await node.stop();
    for (const client of this.#clients) await this.#driver.result(`end of ${client}`);
  }

  async #playStep({ line, text }: Step): Promise<void> {
    try {
      await this.#perform(this.#fill(text));
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      throw new Error(`transcript line ${line}: ${text.slice(0, 200)}\n${reason}`, { cause: error });
    }
  }

  #fill(text: string): string {
    return text
      .replaceAll('$BIG', BIG)
      .replaceAll('$LONG', LONG)
      .replace(/\$([A-C])\b/g, (_, name: string) => `${this.#node(name).port}`);
  }

  #node(name: string): FakeNode {
    return this.#nodes.get(name)!;
  }

  async #perform(text: string): Promise<void> {
    const [subject = '', verb = ''] = text.split(' ', 2);
    const rest = text.slice(subject.length + 1);
    if (subject === 'open') this.#open(rest);
    else if (subject === 'call') this.#call(rest);
    else if (subject === 'run') this.#run(rest);
    else if (subject === 'it') await this.#expectOfProgram(rest);
    else if (verb === 'is') await this.#expectResult(subject, rest.slice(3));
    else await this.#playNode(subject, rest);
  }

  /** `CLIENT NODE… [beside_ms=N] [silence_ms=N] [timeout_ms=N] [session=ID.NO]` */
  #open(text: string): void {
    const [client = '', ...args] = text.split(' ');
    const servers = args
      .filter((word) => !word.includes('='))
      .map((name) => `127.0.0.1:${this.#node(name).port}`);
    const options = new Map(args.filter((word) => word.includes('=')).map((word) => split(word, '=')));
    const [id, no] = split(options.get('session') ?? '', '.');
    this.#clients.add(this.#prefix + client);
    this.#driver.send({
      do: 'open',
      client: this.#prefix + client,
      servers: servers.join(','),
      ...(id !== '' && { session: { id: Number(id), no: Number(no) } }),
      // A long default keeps the client from trying other nodes in parallel on a slow machine.
      beside_ms: Number(options.get('beside_ms') ?? STEP_TIMEOUT_MS),
      ...(this.#lock && { silence_ms: TLS_SILENCE_MS }),
      ...(options.has('silence_ms') && { silence_ms: Number(options.get('silence_ms')) }),
      ...(options.has('timeout_ms') && { timeout_ms: Number(options.get('timeout_ms')) }),
    });
  }

  /** `NAME = CLIENT request JSON | read JSON | watch JSON | query ENTRY | outcome NAME | close`, and perhaps `timeout_ms=N` or `age_ms=N` */
  #call(text: string): void {
    const match = /^(\w+) = (\w+) (\w+) ?(.*?)(?: timeout_ms=(\d+))?(?: age_ms=(\d+))?$/s.exec(text)!;
    const [, call = '', client = '', operation, operand = '', timeout_ms, age_ms] = match;
    const pace = (this.#language.pace ?? 1) * (this.#lock === undefined ? 1 : TLS_PACE);
    if (operation === 'close') this.#clients.delete(this.#prefix + client);
    this.#driver.send({
      do: operation,
      client: this.#prefix + client,
      call: this.#prefix + call,
      ...((operation === 'request' || operation === 'read' || operation === 'watch') && {
        value: JSON.parse(operand) as string,
      }),
      ...(operation === 'query' && { entry: Number(operand) }),
      ...(operation === 'outcome' && { of: this.#prefix + operand }),
      ...(timeout_ms !== undefined && { timeout_ms: pace * Number(timeout_ms) }),
      ...(age_ms !== undefined && { age_ms: Number(age_ms) }),
    });
  }

  async #expectResult(call: string, expected: string): Promise<void> {
    const result = await this.#driver.result(this.#prefix + call);
    expect(result).to.deep.equal({ call: this.#prefix + call, ...(JSON.parse(expected) as object) });
  }

  #run(text: string): void {
    const { warm_up = 1 } = this.#language;
    const scaled = text.replace(/(?<=--timeout-ms )\d+/, (ms) => `${warm_up * Number(ms)}`);
    const [program = '', ...args] = scaled.split(' ');
    const port = this.#nodes.get('A')!.port;
    const env = args.some((arg) => arg.includes('paxos_'))
      ? {}
      : { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: `${port}` };
    const credentials = this.#lock && { PAXOSD_CLIENT: this.#lock.file('operate') };
    this.#program = new RunningProgram(this.#language, program as Program, args, { ...env, ...credentials });
  }

  /** `prints JSON`, `complains of JSON`, `exits with CODE` */
  async #expectOfProgram(text: string): Promise<void> {
    const program = this.#program!;
    const [, verb, operand = ''] = /^(prints|complains of|exits with) (.*)$/s.exec(text)!;
    const { code, stdout, stderr } = await program.ended();
    if (verb === 'prints') expect(stdout).to.equal(JSON.parse(operand));
    else if (verb === 'complains of') expect(stderr).to.include(JSON.parse(operand));
    else expect(code, stderr).to.equal(Number(operand));
  }

  async #playNode(name: string, text: string): Promise<void> {
    const [verb = ''] = text.split(' ', 1);
    const operand = text.slice(verb.length + 1);
    if (verb === 'stops') return this.#node(name).stop();
    if (verb === 'connects') return void this.#connections.set(name, await this.#node(name).accept());
    const connection = this.#connections.get(name)!;
    if (verb === 'receives') {
      expect(await connection.receive()).to.deep.equal(JSON.parse(operand));
      expect(connection.token).to.equal(this.#lock?.token('operate'));
    } else if (verb === 'sends') connection.write(`${operand}\n`);
    else if (verb === 'writes') connection.write(JSON.parse(operand) as string);
    else if (verb === 'ends') connection.end();
    else if (verb === 'drops') connection.drop();
    else if (verb === 'sees') await connection.waitForClose();
    else throw new Error(`the transcript has no verb "${verb}"`);
  }
}

function split(text: string, at: string): [string, string] {
  const place = text.indexOf(at);
  return place < 0 ? [text, ''] : [text.slice(0, place), text.slice(place + 1)];
}
