/**
 * The scripts that change one machine and restart its node.
 *
 * Before the first change, the files that may be replaced are copied to `FILE.previous`. The copy of the
 * configuration thus marks a machine whose node has not been ready with the new files yet. A later command
 * restarts that node again, and can still restore it.
 */
import { pathsFor } from '../../derive/files.js';
import { commandLine } from '../../terminal/shell.js';
import type { MachineShell } from './shell.js';
import type { RemoteNode } from './survey.js';

export interface NewFile {
  readonly path: string;
  readonly text: string;
  /** Applies if the file does not exist. Otherwise it retains its mode and its owner. */
  readonly mode: number;
  /** The file gains a secret, so `mode` applies even if it exists. */
  readonly is_secret?: true;
}

export interface NodeUpdate {
  readonly files: readonly NewFile[];
  /** A command to run while the node is stopped. */
  readonly while_stopped?: string;
  /** It reverts an update of the same command. */
  readonly is_reversal?: true;
}

/** `put SOURCE TARGET MODE` replaces a file atomically and durably. */
const PUT = `put() {
  target=$(realpath -m "$2"); draft=$target.paxosd-new
  mkdir -p "\${target%/*}"; install -m 600 "$1" "$draft"
  if [ -e "$target" ]; then chown --reference "$target" "$draft"; chmod --reference "$target" "$draft"; else chmod "$3" "$draft"; fi
  sync "$draft"; mv "$draft" "$target"; sync "\${target%/*}"
}`;

/** The configuration is last, so that it marks only a complete copy. */
function restorableFiles(name: string): string {
  const { environment, config } = pathsFor(name);
  return `${environment} ${config}`;
}

/** Uploads the files, and returns the script that installs them. */
async function stage(shell: MachineShell, files: readonly NewFile[]): Promise<string> {
  for (const [i, { text }] of files.entries()) await shell.run(`cat > "$work/${i}"`, text);
  const lines = files.flatMap(({ path, mode, is_secret }, i) => {
    const target = commandLine([path]);
    const restrict = is_secret ? [`if [ -e ${target} ]; then chmod ${mode.toString(8)} ${target}; fi`] : [];
    return [...restrict, `put "$work/${i}" ${target} ${mode.toString(8)}`];
  });
  return [PUT, ...lines].join('\n');
}

export async function writeFiles(shell: MachineShell, files: readonly NewFile[]): Promise<void> {
  await shell.run(await stage(shell, files));
}

/**
 * The node starts again even if `while_stopped` fails. So do the units that require it, which systemd stops with
 * the node but does not start with it.
 */
function restartScript(name: string, while_stopped = 'true'): string {
  return `systemctl daemon-reload
    dependents=
    for unit in $(systemctl show --value --property RequiredBy,RequisiteOf,BoundBy,ConsistsOf paxosd@${name}); do
      if systemctl is-active --quiet "$unit"; then dependents="$dependents $unit"; fi
    done
    systemctl stop paxosd@${name}
    systemctl reset-failed paxosd@${name} 2>/dev/null || true
    status=0; ${while_stopped} || status=$?
    systemctl start --no-block paxosd@${name} $dependents
    exit $status`;
}

export async function applyUpdate(
  { name, shell }: RemoteNode,
  { files, while_stopped }: NodeUpdate,
): Promise<void> {
  const save = `if [ ! -e ${pathsFor(name).config}.previous ]; then
      for file in ${restorableFiles(name)}; do
        rm -f $file.previous
        if [ -e $file ]; then install -m 600 $file $file.paxosd-new; sync $file.paxosd-new; mv $file.paxosd-new $file.previous; fi
      done
    fi`;
  const change = files.length === 0 ? [] : [save, await stage(shell, files)];
  await shell.run([...change, restartScript(name, while_stopped)].join('\n'));
}

export async function isUnfinished({ name, shell }: RemoteNode): Promise<boolean> {
  return (await shell.attempt(`test -e ${pathsFor(name).config}.previous`)).code === 0;
}

export async function restoreFiles({ name, shell }: RemoteNode): Promise<void> {
  await shell.run(`${PUT}
    for file in ${restorableFiles(name)}; do if [ -e $file.previous ]; then put $file.previous $file 600; fi; done
    ${restartScript(name)}`);
}

export async function finishUpdate({ name, shell }: RemoteNode): Promise<void> {
  const { config, environment } = pathsFor(name);
  await shell.run(`rm -f ${config}.previous ${environment}.previous; sync /etc/paxosd`);
}
