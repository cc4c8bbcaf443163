import { CALL, CALL_ONCE, readCall } from '../../app/calls/programs.js';
import { APP_PLACEMENTS, parseAppVersion } from '../../options/options.js';
import type { FlagTable, FlagValues } from './flag.js';

/** The flags that run a deterministic application. */
export const APP_FLAGS = {
  app: {
    value: '<command>',
    help:
      'application command, split into words as by a shell, such as kvapp, ./kvapp or "python3 kvapp.py"; ' +
      'if omitted, the first ClientApp connection is the application',
    is_basic: true,
    sets: 'app',
  },
  appOn: {
    value: '<nodes>',
    help: 'nodes that run the application: all, for fast failover, or only the leader',
    default: 'all; leader if the cluster is on one machine',
    choices: APP_PLACEMENTS,
    sets: 'app_on',
  },
  appVersion: {
    value: '<text>',
    help: 'application version label, identical on all nodes that run the same program',
    default: "a checksum of the program's files",
    parse: parseAppVersion,
    sets: 'app_version',
  },
  appAdopt: {
    help: 'confirm, for one start, that the database of an application without save and load contains only entries of this log',
    sets: 'app_adopt',
    is_own: true,
    is_start_only: true,
  },
  echo: {
    help: 'while no application is connected, respond to each request with its own value, even if the cluster has had one',
    sets: 'echo',
    is_start_only: true,
  },
  call: {
    value: '<name=command>',
    help:
      'target for outbound calls: a command that reads the value from standard input, or a URL with the flags of "paxosd post"; ' +
      'may be repeated',
    is_repeated: true,
    check: (text) => void readCall(text, CALL),
    sets: 'calls',
  },
  callOnce: {
    value: '<name=command>',
    help: 'like --call, but at most once: if a node fails during the call, the outcome is "unknown"; may be repeated',
    is_repeated: true,
    check: (text) => void readCall(text, CALL_ONCE),
    sets: 'once_calls',
  },
  httpRequests: {
    help: 'accept client requests over HTTP; without a key they are not authenticated',
    sets: 'http_requests',
    is_start_only: true,
  },
} as const satisfies FlagTable;

export type AppFlags = FlagValues<typeof APP_FLAGS>;
