import { Option, type Command } from 'commander';
import type { Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import { standardError } from '../../common/output.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { membersText } from '../terminal/members-table.js';
import { print, printed } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers, type MembersResponse } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd members                      query 127.0.0.1:7001, or else the only cluster in /etc/paxosd
  paxosd members 10.0.0.2:7001        query any running node
  paxosd members 7002 --json          a bare port refers to 127.0.0.1
  paxosd members --wait               wait for a membership change to complete
  paxosd members --watch              refresh every second until Ctrl-C

Exit codes: 0 the node responded, 1 it did not.`;

/** A healthy node responds within milliseconds. */
const DEFAULT_TIMEOUT_MS = 2_000;

/** Poll interval of `--wait`. */
const POLL_MS = 250;

/** After this delay `--wait` prints why it is waiting, since the change may need operator action. */
const REPORT_AFTER_MS = 2_000;

/**
 * A node that sends its data to a new member can respond late, so `--wait` repeats this many failed polls in
 * a row.
 */
const WAIT_RETRIES = 5;

/** With a configuration, `--wait` gives its node this long to start, as after a reboot. */
const START_TIMEOUT_MS = 60_000;

/** Poll interval of `--watch`. */
const WATCH_MS = 1_000;

interface MembersFlags extends AsFlag {
  readonly config?: string;
  readonly json?: true;
  readonly wait?: true;
  readonly watch?: true;
  readonly timeoutMs: number;
}

/** `paxosd members`: lists the members, their states and the current fault tolerance. */
export function addMembers(program: Command): void {
  const members = program
    .command('members')
    .summary('list the members of a cluster')
    .description(
      'List the members of a cluster, their states, and the number of failures that it can currently tolerate.',
    )
    .argument('[host:port]', 'client address or local port of any node (default: 7001)', targetOf('members'))
    .option('--json', 'print the member list as JSON')
    .option('--wait', 'wait for the configured node to start, and until no membership change is in progress')
    .addOption(
      new Option('--watch', 'print the list whenever it changes, until Ctrl-C').conflicts(['wait', 'json']),
    )
    .addOption(timeoutFlag('request timeout', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(members).action(async (nodes: readonly Address[] | undefined, flags: MembersFlags) => {
    const { json, wait, watch, timeoutMs, as } = flags;
    const credentials = await readCredentials(as);
    let shown = '';
    let retries = 0;
    const began_ms = performance.now();
    for (;;) {
      const answer = await requestMembers(nodes?.[0], 'list', timeoutMs, credentials);
      retries = answer.ok ? WAIT_RETRIES : retries - 1;
      const is_awaited = mayBeStarting(answer, flags, performance.now() - began_ms);
      if (!answer.ok && !watch && retries < 0 && !is_awaited) {
        standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
        process.exitCode = Exit.Failed;
        return;
      }
      const list = answer.ok ? (JSON.parse(answer.value) as MemberList) : undefined;
      const describe = (): string =>
        asTyped(
          list === undefined ? `${failureOf(answer)}\n` : membersText(list, credentials !== undefined),
          as,
        );
      if (watch) {
        const text = describe();
        // `printed` applies backpressure, and rejects once the reader has closed the pipe.
        if (text !== shown) print(shown === '' ? text : `\n${text}`);
        await printed();
        shown = text;
      } else if (list !== undefined && (!wait || (list.change ?? null) === null)) {
        return print(json ? `${JSON.stringify(list, undefined, 2)}\n` : describe());
      } else if (list !== undefined && performance.now() - began_ms > REPORT_AFTER_MS) {
        const why = waitingFor(list);
        if (why !== shown) standardError.write(`paxosd: ${asTyped(why, as)}\n`);
        shown = why;
      }
      await new Promise((resolve) => setTimeout(resolve, watch ? WATCH_MS : POLL_MS));
    }
  });
}

function mayBeStarting(answer: MembersResponse, { wait, config }: MembersFlags, waited_ms: number): boolean {
  const is_absent = !answer.ok && answer.is_absent === true;
  return is_absent && wait === true && config !== undefined && waited_ms < START_TIMEOUT_MS;
}

function waitingFor({ change, waits_for }: MemberList): string {
  return `waiting: ${change ?? ''}${waits_for === null ? '' : `; ${waits_for}`}`;
}

function failureOf(answer: MembersResponse): string {
  return answer.ok ? '' : answer.error;
}
