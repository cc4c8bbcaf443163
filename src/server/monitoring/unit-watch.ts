/**
 * Finds the unit of paxosd's packages in which this node runs, and whether systemd starts that at boot. A cluster
 * whose units are disabled serves as usual, and then stays down after a power failure.
 */
import { lstat, readdir } from 'node:fs/promises';
import { readWholeText } from '../../common/file-io.js';
import { unitName } from './self-report.js';

/** Links in /run do not survive a reboot. */
const UNIT_DIRECTORIES = ['etc', 'usr/local/lib', 'usr/lib', 'lib'].map((path) => `${path}/systemd/system`);

export class UnitWatch {
  /** Such as `paxosd@notes`; undefined if the node is not the main process of such a unit. */
  unit: string | undefined;
  is_disabled = false;
  /** The link that was found last, so that most checks take one system call. */
  #link: string | undefined;

  /** `root` ends with a slash. A node that a program or a test starts inside a unit has another `parent` than systemd. */
  constructor(
    private readonly root = '/',
    private readonly parent = process.ppid,
  ) {}

  async start(): Promise<void> {
    if (this.parent !== 1) return;
    const cgroups = await readWholeText(`${this.root}proc/self/cgroup`).catch(() => '');
    const [, name = ''] =
      /^(?:0:|\d+:name=systemd):(?:\/[^/\n]+\.slice)+\/([^/\n]+)\.service$/m.exec(cgroups) ?? [];
    this.unit = unitName(name);
    await this.check();
  }

  /** Never rejects. */
  async check(): Promise<void> {
    if (this.unit === undefined || (this.#link !== undefined && (await exists(this.#link)))) return;
    this.#link = await this.#findLink();
    this.is_disabled = this.#link === undefined;
  }

  async #findLink(): Promise<string | undefined> {
    for (const directory of UNIT_DIRECTORIES.map((path) => this.root + path)) {
      const names = await readdir(directory).catch(() => []);
      for (const name of names.filter((one) => /\.(wants|requires|upholds)$/.test(one))) {
        const link = `${directory}/${name}/${this.unit}.service`;
        if (await exists(link)) return link;
      }
    }
    return undefined;
  }
}

function exists(link: string): Promise<boolean> {
  return lstat(link).then(
    () => true,
    () => false,
  );
}
