/**
 * Runs one command for a whole cluster, and ends it in the same way after a failure, a signal or a lost connection.
 *
 * Before `Machines.begin`, nothing was changed, and the error stands alone. After that, the step in progress
 * completes, no further one starts, and the error is followed by the observed state of the machines (outcome.ts).
 */
import { describeError } from '../../../common/errors.js';
import { standardError } from '../../../common/output.js';
import { CommandFailure, describeFailure } from '../../terminal/failure.js';
import { print, printed } from '../../terminal/print.js';
import { onStopSignals } from '../../terminal/signals.js';
import type { Login } from './logins.js';
import { Machines } from './machines.js';
import { describeOutcome, observeOutcome } from './outcome.js';

export async function withMachines(
  name: string,
  login: Login | undefined,
  use: (machines: Machines) => Promise<void>,
): Promise<void> {
  const interruption = new AbortController();
  const impatience = new AbortController();
  const machines = new Machines(name, login, interruption.signal);
  let received: string | undefined;
  const interrupt = (signal: string): void => {
    received = signal;
    interruption.abort(new CommandFailure(`the command was interrupted by ${signal}`));
    if (machines.progress === undefined) return;
    standardError.write(
      '\nCompleting the step in progress, and checking the cluster. Another Ctrl-C ends the wait.\n',
    );
  };
  onStopSignals(interrupt, () => impatience.abort());
  print(`Checking the machines of ${name}.\n`);
  const failure = await Promise.race([use(machines), rejectionAt(interruption.signal)]).then(
    () => undefined,
    (error: unknown) => withOutcome(error, machines, impatience.signal),
  );
  // The locks are free once the connections have ended. Before the first change, a signal does not wait for that.
  const limit = machines.progress === undefined ? interruption : impatience;
  await Promise.race([machines.logins.close(), rejectionAt(limit.signal)]).catch(() => undefined);
  if (received !== undefined) await exitBy(received, failure, machines);
  if (failure !== undefined) throw failure;
}

function rejectionAt(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.throwIfAborted();
    signal.addEventListener('abort', () => reject(signal.reason as Error));
  });
}

async function withOutcome(error: unknown, machines: Machines, impatience: AbortSignal): Promise<Error> {
  const { name, progress, interruption } = machines;
  const cause = error instanceof Error ? error.message : describeError(error);
  if (progress === undefined) {
    if (interruption.aborted) return new CommandFailure(`${cause}. Nothing was changed`);
    return error instanceof Error ? error : new Error(cause);
  }
  const { operation, baselines } = progress;
  const outcomes = await observeOutcome(name, baselines, operation, rejectionAt(impatience));
  return new CommandFailure(describeOutcome(name, cause, outcomes, operation.waysOut()), { cause: error });
}

/** A shell ends its script or its loop only if the command has died of the signal. */
async function exitBy(signal: string, failure: Error | undefined, machines: Machines): Promise<void> {
  machines.logins.cancel();
  if (failure !== undefined) standardError.write(`${describeFailure(failure)}\n`);
  await Promise.allSettled([printed(), standardError.settled()]);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
}
