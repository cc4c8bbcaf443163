/** The tests of each limit in the manual's tables. `coverage.test.ts` compares this list with the manual. */

/** The name of a row, or a file in `test` with a part of a test's title. */
export type Evidence = string | readonly [file: string, title: string];

/** By the first cell of the limit. */
export type Coverage = Readonly<Record<string, readonly Evidence[]>>;

const GENERAL: Coverage = {
  Nodes: [
    ['system/limits/cluster.test.ts', 'of 31 nodes'],
    ['options/options.test.ts', 'more than 31'],
  ],
  Network: [['system/faults/network/frames.ts', 'when TCP between all members is blocked']],
  'Value or response': [
    'client port: bytes of a value',
    'client port: bytes of a value, with a key',
    'client port: bytes of a response',
    'peers: bytes of a value in a datagram',
    'peers: bytes of a value in a datagram, with a key',
  ],
  'Alarm or call': ['actions: bytes of a value'],
  'Request deduplication': ['client port: request numbers of a session', 'client port: sessions'],
  '[Idempotency keys](../guides/http.md#limits-of-idempotency-keys)': ['HTTP port: idempotency keys'],
  'Cluster identity': [['backup/rebuild.system.test.ts', 'starts its session ids at an offset']],
  'HTTP connections': [
    'HTTP port: connections',
    ['options/descriptors.test.ts', 'reserves descriptors for the node'],
    ['server/http/connections.test.ts', 'keeps idle connections longer than load balancers do'],
  ],
  'HTTP request': ['HTTP port: bytes of a head', 'HTTP port: bytes of a body'],
};

const FILES: Coverage = {
  'Cluster key, client credentials, TLS private key, `--backup-key`, `--headers`': [
    'files: cluster key',
    'files: client credentials',
    'files: TLS private key',
    'files: backup key',
    'files: headers',
  ],
  '`--config`, each `--environment-file`': ['files: configuration', 'files: --environment-file'],
  'TLS certificates, `PAXOSD_S3_CREDENTIALS_FILE`': ['files: CA certificates', 'files: S3 credentials'],
  '`--run-environment`': ['files: --run-environment'],
  'The input of `paxosd setup --import`': ['files: setup --import'],
};

const PROGRAMS: Coverage = {
  Directories: [
    ['system/integration/released-databases.test.ts', 'a second path in --keep'],
    ['keep/directory/unmovable.system.test.ts', 'does not commit a path beyond PATH_MAX'],
    ['keep/directory/unusual-files.test.ts', 'a sparse file of 8 TiB'],
  ],
  'Files and subdirectories': [['keep/directory/replication.system.test.ts', 'at the inotify limit']],
  'Proxy connections': ['proxy: connections', 'proxy: connections, in TCP mode'],
  'Buffered output': [
    'proxy: bytes of buffered output',
    'proxy: bytes of buffered output, in TCP mode',
    ['keep/proxy/slow-clients.system.test.ts', 'frees their memory'],
  ],
};

const HTTP_MODE: Coverage = {
  Head: ['proxy: bytes of a head', ['system/limits/proxy.test.ts', 'at least 60 s for the head']],
  'Idle client connection': [['system/limits/proxy.test.ts', 'an idle timeout of 620 s']],
  Pipelining: [
    'proxy: pipelined requests',
    ['keep/proxy/http.test.ts', 'limits the size of pipelined requests'],
  ],
  Unsupported: [
    ['system/limits/proxy.test.ts', 'does not forward an unsupported request'],
    ['keep/proxy/http.test.ts', 'if the client half-closes'],
  ],
};

/** By page in `docs/reference`, and by the heading of the table. */
export const COVERAGE: Readonly<Record<string, Readonly<Record<string, Coverage>>>> = {
  'limits.md': { '## Limits': GENERAL, '## File sizes': FILES, '## Replicated programs': PROGRAMS },
  'proxy.md': { '## Limits of HTTP mode': HTTP_MODE },
};

/** The sections of `limits.md` whose tables contain no limits. */
export const OTHER_HEADINGS: readonly string[] = ['## Platforms', '## Exit codes'];

/** Limits that the manual states outside these tables, and that no row measures. */
export const IN_PROSE: Coverage = {
  '`--idle-ms`': [['net/client-limits.test.ts', 'closes an idle connection with an error']],
  '`--start-timeout-ms`': [
    ['app/runtime/runner/step-watch.test.ts', 'gives an active step ten times as long'],
  ],
  'Backup: a rolled-back disk': [
    ['backup/continuous/timelines.system.test.ts', 'is a conflict after a rollback'],
  ],
  'Backup: keys of calls through 64 restores': [
    ['backup/rebuild.system.test.ts', 'records its predecessors'],
  ],
  'Backup: `--backup-retain forever`': [
    ['backup/continuous/archive.system.test.ts', 'retains every moment forever'],
  ],
  'Backup: free space for a verification': [
    ['system/integration/backup-verification.test.ts', 'needs free space'],
  ],
  'Backup: no leader': [['cli/backup-wait.system.test.ts', 'is refused by a replaced leader']],
};
