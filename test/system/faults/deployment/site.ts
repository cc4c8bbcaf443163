import { cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'chai';
import { split } from 'shlex';
import { http, NodeHost, type Host, type HttpResponse } from '../../../support/node-host.js';
import { eventually, paxosd, PROJECT, runToEnd, type Program } from '../../../support/process.js';
import { Network } from '../support/namespaces.js';

/** The addresses of the deployment files, and those of the test network that replace them. */
export const BALANCER = '10.77.0.1';
export const VIRTUAL = '10.77.0.100';
const ADDRESSES: Readonly<Record<string, string>> = {
  '10.0.0.1': '10.77.0.10',
  '10.0.0.2': '10.77.0.11',
  '10.0.0.3': '10.77.0.12',
  '10.0.0.9': BALANCER,
  '10.0.0.100': VIRTUAL,
};

/** The directories that each machine has for itself. */
const PRIVATE_PATH = /(?<![\w/.])\/(etc\/paxosd|var\/lib\/paxosd|srv|data|run\/secrets)\b/g;

const REQUEST_TIMEOUT_MS = 100_000;

/** Limits each client to about 20 requests per second. */
const THINK_MS = 50;

export const CONFIG = '/etc/paxosd/notes.yaml';

/** Reads a file of docs/deploy, with the addresses of the test network. */
export function deployFile(name: string): string {
  const text = readFileSync(`${PROJECT}docs/deploy/${name}`, 'utf8');
  return text.replaceAll(/\b10\.0\.0\.\d+/g, (address) => ADDRESSES[address] ?? expect.fail(address));
}

/** A network namespace and a directory that replaces the absolute paths of the deployment files. */
export class Machine extends NodeHost {
  readonly root = mkdtempSync(join(tmpdir(), 'machine-'));

  constructor(host: Host) {
    super(host.address, host, '8001', 2_000);
    this.write('/srv/notes/notes.py', readFileSync(`${PROJECT}examples/notes/notes.py`, 'utf8'));
    mkdirSync(this.local('/data'));
  }

  /** Moves the absolute paths in `text` below `root`. */
  local(text: string): string {
    return text.replaceAll(PRIVATE_PATH, (path) => this.root + path);
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(this.local(path)), { recursive: true });
    writeFileSync(this.local(path), this.local(text), { mode: 0o600 });
  }

  copyFrom(other: Machine, path: string): void {
    cpSync(other.local(path), this.local(path));
  }

  /** Runs a command, which must succeed, and resolves to its output. */
  async run(...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await runToEnd([...this.host.within, ...this.#command(words)], {
      cwd: this.root,
    });
    expect(code, `${words.join(' ')}: ${stderr}`).to.equal(0);
    return stdout;
  }

  /** Runs a paxosd command with the machine's configuration file. */
  admin(...words: readonly string[]): Promise<string> {
    return this.run('paxosd', ...words, '--config', CONFIG);
  }

  /** Starts the node, by default with the command of the systemd template. */
  start(words = unitCommand()): Program {
    return this.spawn(this.#command(words), { cwd: this.local('/srv/notes') });
  }

  async ready(): Promise<void> {
    await eventually(`/readyz of ${this.name}`, async () => (await this.passes('/readyz')) || undefined, {
      poll_ms: 100,
    });
  }

  #command([program = '', ...words]: readonly string[]): string[] {
    const local = words.map((word) => this.local(word));
    return program === 'paxosd' ? paxosd(...local) : [program, ...local];
  }
}

function unitCommand(): string[] {
  return split(/^ExecStart=(.*)$/m.exec(deployFile('paxosd@.service'))![1]!.replaceAll('%i', 'notes'));
}

export interface Site {
  readonly network: Network;
  readonly machines: readonly [Machine, Machine, Machine];
  /** Other processes, whose output is shown if the test fails. */
  readonly daemons: Program[];
}

/** Runs `test` with three machines. Their processes end with the process namespace of the row. */
export async function withSite(test: (site: Site) => Promise<void>): Promise<void> {
  const network = await Network.create(3);
  const machines = network.hosts.map((host) => new Machine(host)) as [Machine, Machine, Machine];
  const daemons: Program[] = [];
  await test({ network, machines, daemons }).catch((error: unknown) => {
    for (const { name, stderr } of [...machines.flatMap(({ incarnations }) => incarnations), ...daemons]) {
      process.stderr.write(`\nThe log of ${name}:\n${stderr}`);
    }
    throw error;
  });
}

/** Follows "Installing by hand" in docs/reference/deployment.md: two commands on each machine. */
export async function deploy({ machines }: Site): Promise<void> {
  const [first, ...others] = machines;
  for (const machine of machines) machine.write(CONFIG, deployFile('notes.yaml'));
  await first.admin('init', '--bootstrap');
  first.start();
  for (const machine of others) {
    machine.copyFrom(first, '/etc/paxosd/notes.key');
    machine.start();
  }
  await formed(machines);
}

/** Waits until all machines are ready voters. */
export async function formed(machines: readonly Machine[]): Promise<void> {
  await Promise.all(machines.map((machine) => machine.ready()));
  const hasAll = async (): Promise<true | undefined> =>
    (await machines[0]!.admin('members', '--wait')).includes('3 of 3 voters are reachable') || undefined;
  await eventually('three voters', hasAll);
}

/** Waits until `/primary` succeeds on exactly one of the machines. */
export function primaryOf(machines: readonly Machine[]): Promise<Machine> {
  return eventually(
    'one primary',
    async () => {
      const passed = await Promise.all(machines.map((machine) => machine.passes('/primary')));
      const primaries = machines.filter((_, i) => passed[i]);
      return primaries.length === 1 ? primaries[0] : undefined;
    },
    { poll_ms: 100 },
  );
}

/** Sends a request to the notes program: a POST if `note` is given. */
export function send(
  host: string,
  port: number,
  { path = '/', note = '', headers = {}, timeout_ms = REQUEST_TIMEOUT_MS } = {},
): Promise<HttpResponse> {
  return http(`http://${host}:${port}${path}`, {
    body: note === '' ? undefined : `text=${note}`,
    headers,
    timeout_ms,
  });
}

/** Two writers and a reader of the notes program that never repeat a request. */
export class Clients {
  readonly acknowledged: string[] = [];
  readonly failures: string[] = [];
  #is_running = true;
  readonly #loops: Promise<void>[];

  constructor(
    private readonly host: string,
    private readonly port: number,
  ) {
    this.#loops = ['a', 'b', ''].map((writer) => this.#loop(writer));
  }

  async #loop(writer: string): Promise<void> {
    for (let n = 0; this.#is_running; n++) {
      const note = writer && `note-${writer}-${n}`;
      const { status, body } = await send(this.host, this.port, { note });
      if (status !== (note === '' ? 200 : 303)) this.failures.push(`${note || 'GET'}: ${status} ${body}`);
      else if (note !== '') this.acknowledged.push(note);
      await pause(THINK_MS);
    }
  }

  /** Waits until `count` further writes are acknowledged. */
  async more(count = 20): Promise<void> {
    const wanted = this.acknowledged.length + count;
    const seen = (): unknown => this.failures.slice(-3);
    await eventually('more writes', () => this.acknowledged.length >= wanted || undefined, { seen });
  }

  /** Stops, and checks that the program has every acknowledged write, and no write twice. */
  async finish(): Promise<void> {
    this.#is_running = false;
    await Promise.all(this.#loops);
    const stored = (await send(this.host, this.port)).body.match(/note-\w-\d+/g) ?? [];
    expect(stored).to.include.members(this.acknowledged);
    expect(new Set(stored).size).to.equal(stored.length);
  }
}
