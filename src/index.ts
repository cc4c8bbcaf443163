/**
 * The library API: create, start, monitor and stop an agent. The command line is built on it.
 *
 * ```ts
 * import { createAgent, initialise } from 'paxosd';
 *
 * const self = { address: '127.0.0.1', port: '7001' };
 * await initialise('data/7001', { self, agents: [self] });
 * const agent = createAgent({ data_dir: 'data/7001', app: './kvapp' });
 * agent.on('leader', (leader) => console.log('follows', leader));
 * await agent.start();
 * ```
 */
import type { Log as LogOf } from './common/logging.js';

export { compareAddresses, formatAddress, type Address } from './core/types/address.js';
export { ERROR_CODES, type Certainty, type ErrorCode } from './core/types/errors.js';
export { MAX_LARGE_VALUE_COST, MAX_VALUE_COST, valueCost } from './core/types/limits.js';
export { initialise, readIdentity, type Identity, type InitialiseOptions } from './journal/identity.js';
export { JournalError, type JournalErrorCode } from './journal/journal-error.js';
export { ListenError } from './net/common/listen-error.js';
export type { ListenerLimits } from './net/clients/client-listener.js';
export type { LogDetails, LogLevel } from './common/logging.js';
export type { AppSummary } from './app/runtime/app-summary.js';
export { Agent, createAgent, type AgentEvents } from './server/agent.js';
export { createLogger, logThrough } from './common/log.js';
export { membersFrom, OptionError, parseAddress, type AgentOptions } from './options/options.js';
export type { AgentStatus, PeerStatus } from './server/monitoring/status.js';
export { VERSION } from './common/version.js';

/** Writes a log line. A later release may add codes, and the caller may log its own, so any code is valid. */
export type Log = LogOf<string>;
