import type { Command } from 'commander';
import { FINAL_SNAPSHOT_MS, MAX_OVERTIME_MS } from '../../app/upgrade/final-snapshot.js';
import { MessageType } from '../../core/types/message.js';
import { formatAddress, type Address } from '../../index.js';
import { readCredentials, type Credentials } from '../../keys/credentials.js';
import { advise, dial, reasonOf, tokenOf } from '../../net/common/dial.js';
import { onceConnected } from '../../net/common/hosts.js';
import { printable } from '../../common/logging.js';
import { standardError } from '../../common/output.js';
import type { Decoded } from '../../wire/codec/codec.js';
import { encodeMessage } from '../../wire/codec/encode.js';
import { MessageReader } from '../../wire/stream/message-reader.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';

const EXAMPLES = `
Examples:
  paxosd done 7001                          a bare port refers to 127.0.0.1
  paxosd done 127.0.0.1:7001 127.0.0.1:7002

Run this command on the node's own machine, unless the node was started with --allow-remote-done.
Exit codes: 0 all nodes are stopping, 1 a node rejected the request or was unreachable.`;

/** A node waits for its final snapshot, and then several seconds for its application and clients. */
const DEFAULT_TIMEOUT_MS = FINAL_SNAPSHOT_MS + MAX_OVERTIME_MS + 10_000;

/** An Error takes a few hundred bytes. The limit guards against a server that is not a node. */
const MAX_LINE_BYTES = 64 * 1024;

interface DoneFlags extends AsFlag {
  readonly timeoutMs: number;
}

type Outcome = { readonly ok: true } | { readonly ok: false; readonly reason: string };

/** `paxosd done`: stops nodes. */
export function addDone(program: Command): void {
  const done = program
    .command('done')
    .summary('stop nodes')
    .description('Send Done to each node and wait until it closes the connection.')
    .argument('<host:port...>', 'client addresses or local ports', targetOf('done'))
    .addOption(timeoutFlag('timeout per node', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(done).action(async (targets: readonly Address[], { timeoutMs, as }: DoneFlags) => {
    const credentials = await readCredentials(as);
    const outcomes = await Promise.all(targets.map((target) => sendDone(target, timeoutMs, credentials)));
    outcomes.forEach((outcome, i) => {
      const name = formatAddress(targets[i] as Address);
      if (outcome.ok) print(`${name} stops\n`);
      else standardError.write(`paxosd: ${name}: ${outcome.reason}\n`);
    });
    process.exitCode = outcomes.every(({ ok }) => ok) ? Exit.Ok : Exit.Failed;
  });
}

/** Resolves when the node closes the connection or rejects the request, or on timeout. */
function sendDone(node: Address, timeout_ms: number, credentials: Credentials | undefined): Promise<Outcome> {
  return new Promise((resolve) => {
    const socket = dial(node, credentials);
    const finish = (outcome: Outcome): void => {
      clearTimeout(timer);
      resolve(outcome);
      socket.destroy();
    };
    const fail = (reason: string): void => finish({ ok: false, reason });
    const timer = setTimeout(() => fail(`did not stop within ${timeout_ms} ms`), timeout_ms);
    let has_connected = false;
    onceConnected(socket, () => {
      has_connected = true;
      socket.write(`${encodeMessage({ type: MessageType.Done, ...tokenOf(credentials) }, undefined)}\n`);
    });
    socket.once('error', (error) => {
      // A node that exits while the message is in flight may reset the connection.
      if (has_connected) finish({ ok: true });
      else {
        fail(
          credentials?.explain(error) ??
            `cannot connect (${reasonOf(error)}); check that the node is running and that this is its client address`,
        );
      }
    });
    const input = new MessageReader({ max_line_bytes: MAX_LINE_BYTES });
    const check = (): void => {
      for (let taken = input.take(); taken !== undefined; taken = input.take()) {
        const refusal = refusalIn(taken.decoded, credentials);
        if (refusal !== undefined) fail(refusal);
      }
    };
    socket
      .on('data', (chunk: Buffer) => {
        input.put(chunk);
        check();
      })
      .once('end', () => {
        input.end();
        check();
        finish({ ok: true });
      });
  });
}

/** Returns the reason if the node rejected Done. A `stopping` error is not a rejection. */
function refusalIn(decoded: Decoded, credentials: Credentials | undefined): string | undefined {
  if (!decoded.ok) return "this is not a node's client port; use the address given to init with --listen";
  const { message } = decoded;
  if (message.type !== MessageType.Error || message.error.startsWith('stopping')) return undefined;
  return `refused: ${advise(printable(message.error), credentials)}`;
}
