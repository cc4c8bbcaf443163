/** The scripts that change one machine and restart its node. */
import { pathsFor } from '../../derive/files.js';
import { commandLine } from '../../terminal/shell.js';
import { dependentStates, runningDependents } from './dependents.js';
import { whyFailed, whyUnready } from './observation.js';
import type { ManagedNode } from './restart-executor.js';
import { errorIn, type MachineShell } from './shell.js';
import { readReadiness, type RemoteNode } from './remote-node.js';
import type { FileChange } from './update-record.js';

const LOG_LINES = 10;

type NewFile = Omit<FileChange, 'before'>;

/** `put SOURCE TARGET MODE` replaces a file atomically and durably. */
const PUT = `put() {
  target=$(realpath -m "$2"); draft=$target.paxosd-new
  mkdir -p "\${target%/*}"; install -m 600 "$1" "$draft"
  if [ -e "$target" ]; then chown --reference "$target" "$draft"; chmod --reference "$target" "$draft"; else chmod "$3" "$draft"; fi
  sync "$draft"; mv "$draft" "$target"; sync "\${target%/*}"
}`;

/** Uploads the files, and returns the script that installs them. */
async function stage(shell: MachineShell, files: readonly NewFile[]): Promise<string> {
  const lines = [PUT];
  for (const [i, { path, after, mode, is_secret }] of files.entries()) {
    const target = commandLine([path]);
    if (after === undefined) {
      lines.push(`rm -f ${target}`);
      continue;
    }
    await shell.run(`cat > "$work/${i}"`, after);
    if (is_secret) lines.push(`if [ -e ${target} ]; then chmod ${mode.toString(8)} ${target}; fi`);
    lines.push(`put "$work/${i}" ${target} ${mode.toString(8)}`);
  }
  return lines.join('\n');
}

export async function writeFiles(shell: MachineShell, files: readonly NewFile[]): Promise<void> {
  await shell.change(await stage(shell, files));
}

/** The node and its dependents start again even if `while_stopped` fails. */
function restartScript(name: string, dependents: readonly string[], while_stopped = 'true'): string {
  return `systemctl daemon-reload
    systemctl stop paxosd@${name}
    systemctl reset-failed paxosd@${name} 2>/dev/null || true
    status=0; ${while_stopped} || status=$?
    ${commandLine(['systemctl', 'start', '--no-block', '--', `paxosd@${name}`, ...dependents])}
    exit $status`;
}

/** `timeout_ms` limits the wait for a switchover. */
export function managedNode(node: RemoteNode, timeout_ms: number): ManagedNode {
  const { name, shell } = node;
  const { config, update: record_path } = pathsFor(name);
  const unit = `paxosd@${name}`;
  // After a failed start they no longer run, but the next restart must start them too.
  let dependents: string[] = [];
  return {
    host: shell.host,
    unit,
    record_path,
    read: (path) => shell.read(path),
    async restart({ files, while_stopped }, record) {
      const record_file = { path: record_path, after: JSON.stringify(record, undefined, 2), mode: 0o600 };
      const install = await stage(shell, record.length === 0 ? files : [record_file, ...files]);
      dependents = [...new Set([...dependents, ...(await runningDependents(name, shell))])];
      await shell.change(`${install}\n${restartScript(name, dependents, while_stopped)}`);
    },
    async deleteRecord() {
      await shell.run(`rm -f ${record_path}; sync /etc/paxosd`);
    },
    async health() {
      const report = await readReadiness(node);
      return { obstacle: whyUnready(report), failure: whyFailed(report) };
    },
    dependents: () => dependentStates(shell, dependents),
    async moveProgram() {
      const result = await shell.attempt(`paxosd move-program --timeout-ms ${timeout_ms} --config ${config}`);
      return result.code === 0 ? undefined : errorIn(result);
    },
    async log() {
      return (await shell.attempt(`journalctl --unit ${unit} --lines ${LOG_LINES} --output cat`)).stdout;
    },
  };
}
