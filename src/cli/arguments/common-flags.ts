import { MAX_AGENTS } from '../../core/types/limits.js';
import type { Flag, FlagTable } from './flag.js';
import { addressOf, targetsOf, wholeNumber } from './values.js';

export const KEY_VARIABLE = 'PAXOSD_KEY_FILE';

const port = wholeNumber(1, 65_535);

/** `addConfigFlags` reads the file. */
export const CONFIG_FLAG = {
  value: '<file>',
  help: 'YAML file with values for any of these flags; the command line overrides it',
  is_basic: true,
  is_withheld: true,
} as const satisfies Flag;

const KEY_FLAG = {
  value: '<file>',
  help: 'cluster key file; see "paxosd key"',
  is_basic: true,
  variable: KEY_VARIABLE,
  sets: 'key',
} as const satisfies Flag;

const LOG_FORMAT_FLAG = {
  value: '<format>',
  choices: ['pretty', 'json'],
  default: 'pretty on a terminal, else json',
} as const satisfies Flag;

/** The flags that locate the node of `paxosd start`. */
export const START_FLAGS = {
  dataDir: { value: '<dir>', help: "the node's data directory", is_basic: true, is_required: true },
  config: CONFIG_FLAG,
  join: {
    value: '<host:port,…>',
    help: 'members of the cluster to join if the data directory is empty; may include this node; ignored once it has joined',
    is_basic: true,
    parse: targetsOf('--join'),
    is_own: true,
  },
  autoInit: {
    help: 'create the cluster if every node of --join responds and none has any state',
    is_own: true,
  },
  listen: {
    value: '<host:port>',
    help: 'listen address, saved for later starts; peers use the address in "paxosd members"',
    default: "unchanged; with --join, this machine's address",
    parse: addressOf('--listen'),
    sets: 'listen',
    is_own: true,
  },
  http: {
    value: '<host:port>',
    help: 'listen address for the status page, /metrics, /status and the other routes',
    default: 'disabled',
    is_basic: true,
    parse: addressOf('--http'),
    sets: 'http',
  },
  key: KEY_FLAG,
} as const satisfies FlagTable;

export const OTHER_START_FLAGS = {
  logFormat: { ...LOG_FORMAT_FLAG, help: 'log format' },
  /** The node reports to its parent, `paxosd cluster`, and stops when the parent exits. */
  supervised: {},
  /**
   * The node belongs to `paxosd cluster`, also if it was restarted by hand, and uses the same files as its
   * peers.
   */
  keepShared: {},
  /** The parent owns the terminal and displays the node's progress. */
  reportProgress: {},
  /** The parent merges the logs of all nodes. */
  reportLog: {},
} as const satisfies FlagTable;

/** The flags that lay out the nodes of `paxosd cluster`. */
export const CLUSTER_FLAGS = {
  nodes: {
    value: '<n>',
    help: `number of nodes, up to ${MAX_AGENTS}`,
    preset: 3,
    is_basic: true,
    parse: wholeNumber(1, MAX_AGENTS),
    is_withheld: true,
  },
  basePort: {
    value: '<port>',
    help: 'port of the first node; the others use consecutive ports',
    preset: 7001,
    is_basic: true,
    parse: port,
    is_withheld: true,
  },
  dataDir: {
    value: '<dir>',
    help: "parent of the nodes' data directories",
    preset: 'data',
    is_basic: true,
    is_withheld: true,
  },
  config: CONFIG_FLAG,
  httpBasePort: {
    value: '<port>',
    help: 'HTTP port of the first node, for status and requests',
    default: 'base port + 1000',
    parse: port,
    is_withheld: true,
  },
  key: KEY_FLAG,
  restart: {
    help: 'restart failed nodes with exponential backoff; nodes stopped by Done stay stopped',
    is_withheld: true,
  },
  watch: {
    help: 'for development: restart when the files of --app change, show its output once, and check its determinism',
    is_basic: true,
    requires: ['--app'],
    conflicts: ['appVersion', 'logFormat'],
    is_withheld: true,
  },
  reset: {
    help: "delete this cluster's data before it starts",
    is_basic: true,
    conflicts: ['keep'],
    is_withheld: true,
  },
} as const satisfies FlagTable;

export const OTHER_CLUSTER_FLAGS = {
  logFormat: { ...LOG_FORMAT_FLAG, help: "format of the nodes' logs", is_withheld: true },
} as const satisfies FlagTable;
