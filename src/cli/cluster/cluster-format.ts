import { formatAddress } from '../../index.js';
import type { NodeExit } from './cluster-node.js';
import { list as listed } from '../../common/english-list.js';
import type { NodePlan } from './cluster-layout.js';
import { clientCommand, commandLine, ownCommand } from '../terminal/shell.js';

/** Console output of `paxosd cluster`. */

/** Returns a shell command that starts the node outside the cluster command. */
export function manualStartCommand(args: readonly string[]): string {
  return commandLine([...ownCommand(), 'start', ...args]);
}

export function describeExit({ code, signal, error, had_started }: NodeExit): string {
  if (error !== undefined) return `could not be spawned: ${error.message}`;
  if (signal !== null) return `was killed by ${signal}`;
  if (code === 0) return 'stopped';
  return `${had_started ? 'failed' : 'could not start'} (exit code ${String(code)}); see its log above`;
}

export function nodeLine(plan: NodePlan, pid: number | undefined): string {
  return (
    `node ${formatAddress(plan.address)}  pid ${pid ?? '-'}  ` +
    `status http://${formatAddress(plan.http)}/status  data ${plan.directory}`
  );
}

export function leaderLine(address: string, pid: number | undefined): string {
  return `${address} leads${pid === undefined ? '' : ` (pid ${pid})`}.`;
}

/** Whether the command runs a bundled key-value application, which `kvclient` can query. */
function isKeyValue(app: string | undefined): boolean {
  return app !== undefined && /(^|[/\s])kvapp(\.\w+)?(\s|$)/.test(app);
}

/** The service that the cluster offers to clients. */
export interface ClusterEndpoints {
  /** The `--app` command. */
  readonly app?: string | undefined;
  /** The proxy address (`--front`) of each node. */
  readonly fronts?: readonly string[];
}

/** Returns example commands for this cluster's ports and leader. */
export function nextSteps(
  plans: readonly NodePlan[],
  leader: { address: string; pid: number | undefined },
  { app, fronts = [] }: ClusterEndpoints = {},
  restarts = false,
): string[] {
  const ports = plans.map(({ address }) => address.port);
  const http_ports = plans.map(({ http }) => http.port);
  const [front] = fronts;
  const lines =
    front === undefined
      ? ['Try in another terminal:', ...requestLines(ports, leader.address, app)]
      : [
          `The program is available through the proxies at ${listed(fronts)}. If it serves HTTP, open http://${front}/`,
          'Try in another terminal:',
        ];
  lines.push(`  ${commandLine([...ownCommand(), 'status', ...http_ports])}`);
  const is_kill_shown = leader.pid !== undefined && plans.length > 2;
  if (is_kill_shown) {
    lines.push(
      `  kill -9 ${leader.pid}    # ` +
        `${front === undefined ? 'kill the leader' : 'kill the leader and the program'} to see a failover; ` +
        (restarts ? 'it is restarted' : 'the restart command appears here'),
    );
  }
  // The page must outlive the leader, to show the failover.
  const shown = plans.find(({ address }) => !is_kill_shown || formatAddress(address) !== leader.address);
  if (shown !== undefined) lines.push(`http://${formatAddress(shown.http)}/ shows the cluster in a browser.`);
  return [...lines, 'Ctrl-C stops all nodes.'];
}

function requestLines(ports: readonly string[], leader: string, app: string | undefined): string[] {
  const [host = '', port = ''] = leader.split(':');
  if (!isKeyValue(app)) {
    const messages = String.raw`{"type":11}\n{"type":7,"request":{"no":1,"value":"hello"}}\n`;
    return [`  printf '${messages}' | nc ${host} ${port}`];
  }
  const kvclient = commandLine(clientCommand());
  return [
    `  ${kvclient} ${ports[0] ?? ''} put greeting hello world`,
    `  ${kvclient} ${ports.at(-1) ?? ''} get greeting`,
  ];
}
