import { expect } from 'chai';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { whyNoMounts } from '../faults/support/small-disk.js';
import { NO_STRACE, tamperWithProcess } from '../faults/support/strace.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { FilesMachine } from '../../support/files-service.js';
import { eventually, runToEnd } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../support/skipping.js';

/** Runs a shell script in the mount namespace of a volume, with the mount point as `$1`. */
type Shell = (script: string) => Promise<void>;

/** A volume whose test has died thaws itself after this time. */
const MAX_LIFETIME_S = 300;

const TMPFS = 'mount -t tmpfs -o size=300m,nr_inodes=200 none "$1"';
const EXT4 = 'truncate -s 300M "$1.img" && mkfs.ext4 -q "$1.img" && mount -o loop "$1.img" "$1"';

async function mountVolume(all: Cluster, path: string, mount: string): Promise<[string[], Shell]> {
  // This process thaws the volume however the test ends, because a process that waits for it cannot be killed.
  const script = `${mount} && echo mounted && { setsid sh -c 'while kill -0 $2; do sleep 0.2; done; fsfreeze -u "$1"' sh "$1" $$ >/dev/null 2>&1 & exec sleep ${MAX_LIFETIME_S}; }`;
  const mounter = all.run('volume', ['unshare', '--mount', 'sh', '-c', script, 'sh', path]);
  await mounter.until('the volume', () => mounter.stdout.includes('mounted') || undefined);
  const prefix = ['nsenter', '--mount', '--target', String(mounter.pid)];
  const shell: Shell = async (text) => {
    const { code, stderr } = await runToEnd([...prefix, 'sh', '-c', text, 'sh', path]);
    expect(code, stderr).to.equal(0);
  };
  return [prefix, shell];
}

function untilUnready({ node }: FilesMachine, ...texts: string[]): Promise<true> {
  let reason: string | null | undefined;
  const hasTexts = async (): Promise<true | undefined> => {
    reason = (await node.status())?.reason;
    return texts.every((text) => reason?.includes(text)) || undefined;
  };
  return eventually(`"${texts.join()}" in /readyz`, hasTexts, { seen: () => reason, timeout_ms: 40_000 });
}

function upload(machine: FilesMachine, acknowledged: Record<string, string>): Promise<true> {
  return eventually('an upload', () =>
    machine.upload(acknowledged).then(
      () => true as const,
      () => undefined,
    ),
  );
}

describe('integration: the volume and the readiness of a replicated program', function () {
  needsPython();
  this.timeout(240_000);
  const cluster = useClusters();
  const no_volumes = whyNoMounts() ?? lacksPrograms('fsfreeze', 'mkfs.ext4');

  const NO_INODES = {
    mount: TMPFS,
    damage: 'i=0; while touch "$1/other-$i"; do i=$((i+1)); done',
    repair: 'rm "$1"/other-*',
    cause: 'no free inodes',
  };
  const FROZEN = { mount: EXT4, damage: 'fsfreeze -f "$1"', repair: 'fsfreeze -u "$1"', cause: 'frozen' };
  const FAILED = {
    mount: EXT4,
    damage: 'mount -o remount,abort "$1"',
    repair: undefined,
    cause: 'kernel log',
  };

  for (const [declare, title, role, { mount, damage, repair, cause }] of [
    [itUnless, 'has no inodes', 'primary', NO_INODES],
    [itUnless, 'is frozen', 'primary', FROZEN],
    [itSlowUnless, 'is frozen', 'replica', FROZEN],
    [itUnless, 'has failed', 'primary', FAILED],
  ] as const) {
    declare(no_volumes)(`serves elsewhere if the volume of a ${role} ${title} (needs root)`, async () => {
      const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
      const machines = await FilesMachine.on(all);
      const [broken, other] = machines;
      const [prefix, shell] = await mountVolume(all, dirname(broken.path), mount);
      await Promise.all([
        broken.node.launchUnder(prefix, ...broken.flags()).logged('started'),
        ...machines.slice(1).map((one) => one.node.start(...one.flags())),
      ]);
      const acknowledged = {};
      await upload(other, acknowledged);
      const primary = role === 'primary' ? broken : other;
      await eventually('the switchover', async () => {
        const { code } = await all.command('move-program', primary.node.name, '--ask', other.node.name);
        return code === 0 || undefined;
      });
      await all.command('transfer-leader', primary.node.name, '--ask', other.node.name);
      await upload(other, acknowledged);
      await broken.untilReady();

      await shell(damage);
      try {
        // On a frozen primary, this request leaves the program in uninterruptible sleep.
        await upload(other, acknowledged);
        await byRole(machines.slice(1));
        expect((await other.list()).uploads).to.include.keys(Object.keys(acknowledged));
        await untilUnready(broken, broken.path, cause);
        expect(broken.logged('keep-volume')).to.include(broken.path).and.include(cause);
        await upload(broken, acknowledged);
        const refused = await all.command('move-program', broken.node.name, '--ask', other.node.name);
        expect(refused.stderr).to.include(cause);
      } finally {
        if (repair !== undefined) await shell(repair);
      }
      if (repair !== undefined) await broken.untilReady();
    });
  }

  itSlowUnless(NO_STRACE)('logs a full store with a remedy, and recovers (needs strace)', async () => {
    const all = await cluster({ nodes: 1, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const [machine] = await FilesMachine.on(all);
    await machine.node.start(...machine.flags(`${machine.path}/`));
    const acknowledged = {};
    await upload(machine, acknowledged);
    const { pid } = await machine.node.process.logged('app-started');
    await tamperWithProcess(all, Number(pid), 'pwrite64', 'error=ENOSPC');
    await upload(machine, acknowledged);
    await machine.node.process.logged('app-exited');
    await upload(machine, acknowledged);
    expect(machine.logged('app-output'))
      .to.match(/cannot update the replica in .*ENOSPC.*Free disk space/)
      .and.not.include('replica.js');
    expect((await machine.list()).uploads).to.include.keys(Object.keys(acknowledged));
  });

  it('reports a replica as ready only when its directory is complete, also after a switchover', async () => {
    const FILES = 1_500;
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await FilesMachine.on(all);
    const [first, ...replicas] = machines;
    mkdirSync(join(first.path, 'many'), { recursive: true });
    for (let i = 0; i < FILES; i++) writeFileSync(join(first.path, 'many', `${i}`), 'x');
    await Promise.all(machines.map((one) => one.node.start(...one.flags(`${one.path}/`))));
    await Promise.all(
      replicas.map(async (replica) => {
        await replica.untilReady();
        expect(readdirSync(join(replica.path, 'many'))).to.have.length(FILES);
      }),
    );
    expect((await all.command('move-program', '--ask', first.node.name)).code).to.equal(0);
    await first.untilReady();
  });
});
