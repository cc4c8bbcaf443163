/** Debian systems under QEMU's software emulation. A guest has one processor, no network, and runs one script. */
import { mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { CACHE, prepare, succeed } from '../package/systems/systems.js';
import { EVERY } from '../../support/depth.js';
import { Program, PROJECT } from '../../support/process.js';
import { describeUnless, lacks, lacksPrograms, lacksRoot } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

export type Architecture = 'x64' | 'arm64';

/** Several times the longest script on an idle machine. */
const TIMEOUT_MS = 120 * 60_000;

/** The images are sparse. */
const DISK_BYTES = 4 * 2 ** 30;
const SCRIPT_BYTES = 2 ** 16;

/** The parts of the checkout that the tests read. */
const PROJECT_FILES = ['package.json', 'dist', 'node_modules', 'src', 'test', 'tools'];

const TOOLS = ['mmdebstrap', 'depmod', 'cpio', 'mkfs.ext4', 'micromamba'];

const MACHINES = {
  x64: { emulator: 'qemu-system-x86_64', machine: 'q35', processor: 'Nehalem', console: 'ttyS0' },
  arm64: { emulator: 'qemu-system-aarch64', machine: 'virt', processor: 'cortex-a72', console: 'ttyAMA0' },
} as const;

/**
 * The guest's clock advances by a nanosecond per instruction, whatever time the emulation takes. Timeouts therefore do
 * not depend on the host, and many system calls fall into one tick of a coarse clock, as on real hardware.
 */
const INSTRUCTION_CLOCK = ['-icount', 'shift=0,sleep=on'];

/** Without address randomization, QEMU reuses the code that it has translated for an earlier process. */
const FASTER_KERNEL = 'norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests';

/**
 * The scripts of one suite run in /project, a read-only copy of the checkout. /dev/vdc is an empty disk at the start of
 * each test, and the only one whose contents survive a boot. /data is its mount point.
 */
export class Guest {
  #emulator: Program | undefined;

  constructor(
    readonly architecture: Architecture,
    private readonly directory: () => string,
  ) {}

  /** Builds the system and the disk with the checkout. `extras` maps further names in /project to paths of the host. */
  async install(extras: Readonly<Record<string, string>>): Promise<void> {
    await prepare(`guest-${this.architecture}`);
    const tree = this.#path('project');
    mkdirSync(tree);
    await succeed(['cp', '--archive', ...PROJECT_FILES.map((name) => join(PROJECT, name)), tree]);
    for (const [name, path] of Object.entries(extras)) {
      await succeed(['cp', '--archive', path, join(tree, name)]);
    }
    await succeed(['mkfs.ext4', '-q', '-d', tree, this.#path('project.img'), `${DISK_BYTES / 1024}k`]);
    rmSync(tree, { recursive: true });
  }

  eraseDisk(): void {
    writeFileSync(this.#path('data.img'), '');
    truncateSync(this.#path('data.img'), DISK_BYTES);
  }

  /** Boots the guest with a script for `bash -e`. The emulator's standard output is the guest's console. */
  boot(script: string): Program {
    const { emulator, machine, processor, console } = MACHINES[this.architecture];
    const system = join(CACHE, `guest-${this.architecture}`);
    writeFileSync(this.#path('script.sh'), `${script}\n`);
    truncateSync(this.#path('script.sh'), SCRIPT_BYTES);
    const disks = [
      `${join(system, 'root.img')},snapshot=on`,
      `${this.#path('project.img')},readonly=on`,
      this.#path('data.img'),
      `${this.#path('script.sh')},readonly=on`,
    ];
    this.#emulator = new Program(emulator, [
      ...['nice', '-n', '15', emulator, '-accel', 'tcg', '-machine', machine, '-cpu', processor],
      ...['-smp', '1', '-m', '2G', ...INSTRUCTION_CLOCK],
      ...['-nodefaults', '-nic', 'none', '-display', 'none', '-no-reboot'],
      ...['-kernel', join(system, 'kernel'), '-initrd', join(system, 'initramfs.cpio')],
      ...['-chardev', `stdio,id=console,logfile=${this.#path('console.log')}`, '-serial', 'chardev:console'],
      ...['-append', `console=${console} quiet panic=-1 ${FASTER_KERNEL}`],
      ...disks.flatMap((disk) => ['-drive', `if=virtio,format=raw,file=${disk}`]),
    ]);
    return this.#emulator;
  }

  /** Runs a script, which must succeed, and resolves to the console's output. */
  async run(script: string): Promise<string> {
    const emulator = this.boot(script);
    await emulator.over('the end of the script', TIMEOUT_MS);
    const output = emulator.stdout.replaceAll('\r', '');
    const has_succeeded = output.includes('the script exited with 0\n');
    expect(has_succeeded, `the success of the script:\n${script}\n${output}${emulator.stderr}`).to.equal(
      true,
    );
    return output;
  }

  /** Waits until the console of the running guest satisfies `test`. */
  async until(description: string, test: (output: string) => boolean): Promise<void> {
    const emulator = this.#emulator!;
    await emulator
      .until(description, () => test(emulator.stdout) || undefined, TIMEOUT_MS)
      .catch((cause: unknown) => {
        throw new Error(`the guest did not reach ${description}:\n${emulator.stdout}`, { cause });
      });
  }

  /** Stops the guest at once. Its page cache is lost, and the disk retains the writes that it has received. */
  async cutPower(): Promise<void> {
    await this.#emulator?.end('SIGKILL');
  }

  #path(name: string): string {
    return join(this.directory(), name);
  }
}

/**
 * Declares a suite of `npm run test:faults` with a guest. Its first hook must call `install`. `skip_reason` names a further
 * requirement that is not met.
 */
export function describeGuest(
  title: string,
  architecture: Architecture,
  body: (guest: Guest) => void,
  skip_reason?: string,
): void {
  if (!EVERY) return;
  const missing =
    lacksPrograms(MACHINES[architecture].emulator, ...TOOLS) ??
    lacksRoot() ??
    lacks('an x64 host', process.arch === 'x64') ??
    skip_reason;
  describeUnless(missing)(title, function () {
    this.timeout(TIMEOUT_MS);
    const guest = new Guest(architecture, useTempDirectory('suite'));
    beforeEach(() => guest.eraseDisk());
    afterEach(() => guest.cutPower());
    body(guest);
  });
}
