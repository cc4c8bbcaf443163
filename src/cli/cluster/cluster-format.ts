import { formatAddress } from '../../index.js';
import type { NodeExit } from './cluster-node.js';
import { list as listed } from '../../server/members/plan.js';
import type { NodePlan } from './cluster-layout.js';
import { clientCommand, commandLine, ownCommand } from '../terminal/shell.js';

/** What `paxosd cluster` says to the person in front of it. */

/** The command that starts a node by hand, as it can be pasted. */
export function manualStartCommand(args: readonly string[]): string {
  return commandLine([...ownCommand(), 'start', ...args]);
}

export function describeExit({ code, signal, error, had_started }: NodeExit): string {
  if (error !== undefined) return `could not be run: ${error.message}`;
  if (signal !== null) return `was killed by ${signal}`;
  if (code === 0) return 'has stopped';
  return `${had_started ? 'has failed' : 'could not start'} (exit code ${String(code)}); why stands above`;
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

/** Whether an application's command is one of our key-value applications, which `kvclient` can talk to. */
function isKeyValue(app: string | undefined): boolean {
  return app !== undefined && /(^|[/\s])kvapp(\.\w+)?(\s|$)/.test(app);
}

/** What the cluster runs, as far as its user can speak to it. */
export interface ClusterEndpoints {
  /** An application's command. */
  readonly app?: string | undefined;
  /** Where clients of a kept program come in, one place for each node. */
  readonly fronts?: readonly string[];
}

/** What a newcomer can type next, with this cluster's own numbers. */
export function nextSteps(
  plans: readonly NodePlan[],
  leader: { address: string; pid: number | undefined },
  { app, fronts = [] }: ClusterEndpoints = {},
): string[] {
  const ports = plans.map(({ address }) => address.port);
  const http_ports = plans.map(({ http }) => http.port);
  const [front] = fronts;
  const lines =
    front === undefined
      ? ['Type in another terminal:', ...requestLines(ports, leader.address, app)]
      : [
          `The program is at ${listed(fronts)}, whichever node runs it; in a browser at http://${front}/`,
          'Type in another terminal:',
        ];
  lines.push(`  ${commandLine([...ownCommand(), 'status', ...http_ports])}`);
  if (leader.pid !== undefined && plans.length > 2) {
    lines.push(
      `  kill -9 ${leader.pid}    # ${front === undefined ? 'the leader: another node takes over' : 'the leader, with the program: another node goes on'}, and how to start it again is said here`,
    );
  }
  const [first] = plans;
  if (first !== undefined) lines.push(`http://${formatAddress(first.http)}/ shows the cluster in a browser.`);
  return [...lines, 'Ctrl-C ends all nodes.'];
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
