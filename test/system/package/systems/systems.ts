import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect } from 'chai';
import { EVERY } from '../../../support/depth.js';
import { registryEnvironment } from '../../../support/environment.js';
import { eventually, Program, PROJECT, runToEnd } from '../../../support/process.js';
import {
  describeUnless,
  lacks,
  lacksPrograms,
  lacksRoot,
  skipIf,
  type SkipReason,
} from '../../../support/skipping.js';

/** Disposable Debian systems with systemd, booted by systemd-nspawn on a network that has no route to the outside. */

/** Enough for debootstrap or an image build on a busy machine. */
export const STEP_TIMEOUT_MS = 30 * 60_000;

/** The timeout of a wait for a system or its cluster. */
export const WAIT = { timeout_ms: 300_000, poll_ms: 500 } as const;

/** The parts that prepare.sh has built. Every system sees them in /mnt/cache, and the files of its test in /mnt/files. */
export const CACHE = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'paxosd-systems');

const TOOLS = ['systemd-nspawn', 'debootstrap', 'micromamba', 'ssh-keygen', 'go', 'python3'];

/** The namespaces of a site. The mounts keep systemd-nspawn away from the host's /run and its other cgroups. */
const SITE_SCRIPT = `mount -t tmpfs tmpfs /run && mount -t cgroup2 cgroup2 /sys/fs/cgroup &&
ip link set lo up && ip link add br0 up type bridge && ip address add 10.0.0.9/24 dev br0 &&
echo ready && exec sleep infinity`;

/** EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH: discards all that has not reached the disk. */
const DISCARD_CACHE = `import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))`;

function cgroupRoot(): string | undefined {
  return /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1];
}

/** Declares a suite of `npm run test:faults`. Its tests are consecutive steps, so the first failure ends it. */
export function describeSystems(title: string, body: () => void, lacking?: SkipReason): void {
  if (!EVERY) return;
  const missing =
    lacksPrograms(...TOOLS) ??
    lacksRoot() ??
    lacks('x64', process.arch === 'x64') ??
    lacks('cgroup2', cgroupRoot() !== undefined) ??
    lacking;
  describeUnless(missing)(title, function () {
    this.timeout(STEP_TIMEOUT_MS);
    // In a parallel run, `bail` would also cancel all other files.
    beforeEach(function () {
      const has_failed = this.currentTest?.parent?.tests.some(({ state }) => state === 'failed') === true;
      skipIf(this, has_failed ? 'an earlier step has failed' : undefined);
    });
    body();
  });
}

/** Runs a command, which must succeed, and resolves to its output. */
export async function succeed(command: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const options = { env: { ...registryEnvironment(), ...env }, timeout_ms: STEP_TIMEOUT_MS };
  const { code, stdout, stderr } = await runToEnd(command, options);
  expect(code, `${command.join(' ')}\n${stdout}${stderr}`).to.equal(0);
  return stdout;
}

export async function prepare(...parts: readonly string[]): Promise<void> {
  await succeed([`${PROJECT}test/system/package/systems/prepare.sh`, CACHE, ...parts]);
}

/**
 * Builds a part that prepare.sh does not define. `script` runs in its empty directory, and can use the functions of
 * prepare.sh. It has its own lock, because a compilation can take long.
 */
export async function prepareWith(part: string, script: string): Promise<void> {
  const build = `source test/system/package/systems/prepare.sh "$0"
    exec 9>"$cache/${part}.lock" && flock 9
    make_${part.replaceAll(/[-.]/g, '_')}() (\nmkdir "$1"\ncd "$1"\n${script}\n)
    need ${part}`;
  await succeed(['bash', '-c', build, CACHE]);
}

let built: Promise<string> | undefined;

/** Builds the packages, unless they are newer than the build and their other sources. Parallel test files share them. */
export function buildPackages(): Promise<string> {
  const script = `stamp=$PACKAGE_DIR/.complete
    [ -e "$stamp" ] && [ -z "$(find dist/main.js packaging docs/deploy -newer "$stamp")" ] && exit
    rm -rf "$PACKAGE_DIR" && packaging/build.sh "$0" && touch "$stamp"`;
  const command = ['flock', `${CACHE}/packages.lock`, 'sh', '-c', script, `${CACHE}/node-archive/node.tgz`];
  built ??= prepare('node-archive').then(() => succeed(command, { PACKAGE_DIR: `${CACHE}/packages` }));
  return built;
}

/** The command prefix that runs a program in a cgroup. */
function inCgroup(cgroup: string): string[] {
  return ['sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', cgroup];
}

/** Kills the processes of a cgroup, and removes it with its descendants. */
async function removeCgroup(cgroup: string): Promise<void> {
  if (!existsSync(cgroup)) return;
  writeFileSync(`${cgroup}/cgroup.kill`, '1');
  const isEmpty = (): true | undefined =>
    readFileSync(`${cgroup}/cgroup.events`, 'utf8').includes('populated 0') || undefined;
  await eventually(`the end of the processes in ${cgroup}`, isEmpty, WAIT);
  spawnSync('find', [cgroup, '-depth', '-type', 'd', '-delete']);
}

/** A private network with its systems. Clients have the address 10.0.0.9. */
export class Site {
  readonly directory = mkdtempSync(join(tmpdir(), 'paxosd-systems-'));
  readonly files = join(this.directory, 'files');
  readonly cgroup = join(cgroupRoot()!, basename(this.directory));
  readonly #systems: System[] = [];
  readonly #holder: Program;

  constructor() {
    for (const directory of [this.files, this.cgroup]) mkdirSync(directory);
    const namespaces = ['--net', '--cgroup', '--pid', '--fork', '--mount-proc'];
    this.#holder = new Program('site', [
      ...inCgroup(this.cgroup),
      'unshare',
      ...namespaces,
      'sh',
      '-c',
      SITE_SCRIPT,
    ]);
  }

  /** The command prefix that runs a program on the site's network. */
  get within(): string[] {
    return [...inCgroup(this.cgroup), 'nsenter', `--target=${this.#holder.pid}`, '--net'];
  }

  /** Resolves once the network exists. */
  async ready(): Promise<void> {
    await this.#holder.until('its namespaces', () => this.#holder.stdout.includes('ready') || undefined);
  }

  /** Boots a new system with the address 10.0.0.`number` from a disk of prepare.sh. */
  async boot(
    number: number,
    disk: 'server.img' | 'docker.img' | 'services.img' | 'cluster.img',
  ): Promise<System> {
    await this.ready();
    const system = new System(this, `10.0.0.${number}`, this.#holder.pid);
    this.#systems.push(system);
    await succeed(['cp', '--sparse=always', join(CACHE, disk), system.disk]);
    await system.boot();
    return system;
  }

  /** Prints the end of each system's journal. */
  async printJournals(): Promise<void> {
    for (const system of this.#systems.filter(({ is_running }) => is_running)) {
      const { stdout } = await system.attempt('journalctl --no-pager --lines 40');
      process.stderr.write(`\nThe journal of ${system.address}:\n${stdout}`);
    }
  }

  async remove(): Promise<void> {
    await removeCgroup(this.cgroup);
    rmSync(this.directory, { recursive: true, force: true });
  }
}

export class System {
  readonly disk: string;
  readonly #cgroup: string;
  #nspawn: Program | undefined;
  #init_pid = '';
  #boots = 0;

  constructor(
    private readonly site: Site,
    readonly address: string,
    private readonly site_pid: number,
  ) {
    this.disk = join(site.directory, `${address}.img`);
    this.#cgroup = join(site.cgroup, address);
  }

  get is_running(): boolean {
    return this.#nspawn?.running ?? false;
  }

  async boot(): Promise<void> {
    mkdirSync(this.#cgroup);
    // The name also names the network interface, which the kernel removes only some time after a shutdown.
    const name = `m${this.address.split('.')[3]}-${++this.#boots}`;
    const network = `[Match]\nName=host0\n[Network]\nAddress=${this.address}/24\nLinkLocalAddressing=no\n`;
    // `cutPower` discards only the system's own cache, so its flushes need not reach the host's disk.
    const script = `mkdir -p /run/${name} && mount -o loop,nobarrier ${this.disk} /run/${name} &&
      printf '${network}' > /run/${name}/etc/systemd/network/10-site.network &&
      exec systemd-nspawn --boot --directory /run/${name} --machine ${name} --register no --keep-unit --console passive \\
        --network-bridge br0 --resolv-conf off --link-journal no --system-call-filter 'bpf @keyring' \\
        --bind-ro ${CACHE}:/mnt/cache --bind-ro ${this.site.files}:/mnt/files`;
    const pid = `--pid=/proc/${this.site_pid}/ns/pid_for_children`;
    const enter = [
      'nsenter',
      `--target=${this.site_pid}`,
      pid,
      '--net',
      '--mount',
      '--cgroup',
      'unshare',
      '--mount',
    ];
    const nspawn = new Program(name, [...inCgroup(this.#cgroup), ...enter, 'sh', '-c', script]);
    this.#nspawn = nspawn;
    const procs = `${this.#cgroup}/payload/init.scope/cgroup.procs`;
    const initPid = (): string | undefined => {
      expect(nspawn.running, `systemd-nspawn exited: ${nspawn.stderr}`).to.equal(true);
      return existsSync(procs) ? /\d+/.exec(readFileSync(procs, 'utf8'))?.[0] : undefined;
    };
    this.#init_pid = await eventually(`systemd on ${this.address}`, initPid, WAIT);
    await this.until('systemctl is-active network.target && /lib/systemd/systemd-networkd-wait-online');
  }

  /** Runs a script as root in /root. */
  attempt(script: string): ReturnType<typeof runToEnd> {
    return runToEnd(this.#shell(script), { timeout_ms: STEP_TIMEOUT_MS });
  }

  /** Runs a script, which must succeed, and resolves to its output. */
  run(script: string): Promise<string> {
    return succeed(this.#shell(script));
  }

  /** Repeats a script until it succeeds and its output contains `text`. */
  async until(script: string, text = ''): Promise<void> {
    let last = '';
    const poll = async (): Promise<true | undefined> => {
      expect(this.is_running, `${this.address} is running`).to.equal(true);
      const { code, stdout, stderr } = await this.attempt(script);
      last = stdout + stderr;
      return (code === 0 && stdout.includes(text)) || undefined;
    };
    await eventually(`"${script}" on ${this.address}`, poll, { ...WAIT, seen: () => last });
  }

  async write(path: string, text: string): Promise<void> {
    await this.run(`cat > ${path} <<'END'\n${text}\nEND`);
  }

  async reboot(): Promise<void> {
    // The shutdown may end the command.
    await this.attempt('systemctl reboot');
    await this.#nspawn!.over(`the shutdown of ${this.address}`, WAIT.timeout_ms);
    await removeCgroup(this.#cgroup);
    await this.boot();
  }

  /** Simulates a power failure: all processes stop at once, and the writes that were not flushed are lost. */
  async cutPower(): Promise<void> {
    writeFileSync(`${this.#cgroup}/cgroup.freeze`, '1');
    const isFrozen = (): true | undefined =>
      readFileSync(`${this.#cgroup}/cgroup.events`, 'utf8').includes('frozen 1') || undefined;
    await eventually(`the freeze of ${this.address}`, isFrozen, WAIT);
    // Otherwise the kernel would close the connections in an orderly way.
    await succeed(['nsenter', `--target=${this.#init_pid}`, '--net', 'ip', 'link', 'delete', 'host0']);
    await succeed(['python3', '-c', DISCARD_CACHE, `/proc/${this.#init_pid}/root`]);
    await removeCgroup(this.#cgroup);
  }

  #shell(script: string): string[] {
    const env = [
      'env',
      '-i',
      'HOME=/root',
      'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
    ];
    return ['nsenter', `--target=${this.#init_pid}`, '--all', ...env, 'bash', '-ec', `cd\n${script}`];
  }
}

/** Gives the suite a site, and prints its journals after a failure. */
export function useSite(): () => Site {
  let site: Site | undefined;
  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await site?.printJournals();
  });
  after(() => site?.remove());
  return () => (site ??= new Site());
}
