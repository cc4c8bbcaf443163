/** The last lines of `paxosd setup`, which name the user's next commands. */
import { join } from 'node:path';
import { packageDirectory } from '../../common/version.js';
import { readAddress } from '../../core/types/address.js';
import { formatAddress } from '../../index.js';
import type { StartFlags } from '../commands/start.js';
import { paragraph } from '../terminal/columns.js';
import { commandLine } from '../terminal/shell.js';
import type { ShownView } from '../terminal/status-details.js';
import { hookAdvice } from './hooks.js';
import type { Installation } from './installation.js';

/** `is_local`: the user has run the command on this machine. */
export function conclusionOf(
  installation: Installation,
  flags: StartFlags,
  view: ShownView,
  is_local: boolean,
): string {
  const { name } = installation;
  const { asked, members, kept } = view;
  const done = is_local
    ? `This machine is member ${asked} of the cluster ${name}.`
    : `The cluster ${name} is set up.`;
  const remaining = (flags.join ?? []).filter(
    (node) => !members.some(({ address }) => address === formatAddress(node)),
  );
  const own = readAddress(members.find(({ id }) => id === asked)?.address ?? '');
  if (remaining.length === 0 || own === undefined) {
    return kept
      ? programAdvice(done, installation)
      : clientAdvice(
          done,
          name,
          members.map(({ address }) => address),
        );
  }
  const from = commandLine(['ssh', `root@${own.address}`, 'paxosd', 'setup', name, '--export']);
  const hosts = remaining.map(({ address }) => address).join(' and ');
  return advice(
    `${done} Install paxosd and the program on ${hosts}, and run this there as root:`,
    `${from} | paxosd setup ${name} --import -`,
  );
}

function advice(text: string, ...commands: readonly string[]): string {
  return `${paragraph(text)}\n${commands.map((command) => `  ${command}\n`).join('')}`;
}

function programAdvice(done: string, installation: Installation): string {
  const { name, replaces } = installation;
  return [
    advice(
      `${done} Reboot each machine once, and then test that the data survives a crash:`,
      `paxosd drill --config ${name}`,
    ),
    advice(
      "Run the program's own tools only with the first command below, because changes on a replica are undone.",
      `paxosd exec --config ${name} -- COMMAND`,
      `paxosd restart ${name}`,
      `paxosd setup ${name} --backup-to s3://BUCKET/PREFIX`,
    ),
    ...(replaces === undefined ? [] : [hookAdvice(installation, replaces)]),
  ].join('\n');
}

/** The client library for the shell is in every package, and suits any application. */
function clientAdvice(done: string, name: string, addresses: readonly string[]): string {
  const library = commandLine([join(packageDirectory(), 'clients/shell/paxosd.sh')]);
  const script = `. ${library}; paxosd_open "$1" && paxosd_request "$2" && echo "$paxosd_answer" || { echo "$paxosd_text" >&2; exit 1; }`;
  return advice(
    `${done} On any of its machines, create credentials for a client, and send a request in place of REQUEST:`,
    `paxosd key client first --role write --config ${name} > first.client`,
    `PAXOSD_CLIENT=first.client ${commandLine(['bash', '-c', script, '-', addresses.join(','), 'REQUEST'])}`,
  );
}
