/**
 * The programs in which each client library is deployed. A host finds the nodes in $SERVERS. Its workers buy
 * tickets until the file $STOP exists, and print `WORKER TICKET` for each and then `WORKER done`. An HTTP
 * server instead buys one for each request, and responds with `PID TICKET`.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../../support/project.js';
import { lacksPrograms, type SkipReason } from '../../../support/skipping.js';
import { buildJavaExample } from '../java.js';
import { JAVA, PYTHON, SHELL } from '../languages.js';
import { buildExample, GO, runTool, RUST } from '../native.js';
import { PYTHON_BIN, type PythonPackage } from './python-packages.js';

export const SOURCES = `${PROJECT}test/project/clients/hosts`;

export interface Host {
  readonly name: string;
  /** Builds the host in an empty directory. An HTTP server must listen at `address`. */
  readonly command: (directory: string, address: string) => readonly string[];
  /** The number of workers that must each buy before and after the failover. */
  readonly workers: number;
  readonly is_server?: boolean;
  /** Whether CI runs it. */
  readonly is_cheap?: boolean;
  readonly packages?: readonly PythonPackage[];
  readonly missing?: SkipReason;
}

function source(file: string): string {
  return readFileSync(join(SOURCES, file), 'utf8');
}

function script(name: string, words: string, packages: readonly PythonPackage[] = []): Host {
  const [file = '', ...args] = words.split(' ');
  const python = packages.length > 0 ? join(PYTHON_BIN, 'python') : 'python3';
  const command = (): string[] => [python, join(SOURCES, file), ...args];
  return { name: `Python: ${name}`, command, workers: 2, packages, missing: PYTHON.missing };
}

function server(line: string, workers: number, packages: readonly PythonPackage[]): Host {
  const command = (_: string, address: string): string[] => {
    const port = address.split(':')[1] ?? '';
    const [program = '', ...args] = line.replace('ADDRESS', address).replace('PORT', port).split(' ');
    return [join(PYTHON_BIN, program), ...args];
  };
  return { name: `Python: ${line}`, command, workers, is_server: true, packages, missing: PYTHON.missing };
}

const GUNICORN = 'gunicorn --bind ADDRESS';
const GEVENT_WORKER = ['gunicorn', 'gevent', 'packaging'] as const;
const UWSGI = 'uwsgi --http-socket ADDRESS --module shop:wsgi --disable-logging';

const PYTHON_HOSTS: readonly Host[] = [
  { ...script('Pool with fork, Client', 'pool.py Pool fork buy'), is_cheap: true },
  { ...script('Pool with fork, AsyncClient', 'pool.py Pool fork buy_in_new_loop'), is_cheap: true },
  script('Pool with spawn', 'pool.py Pool spawn buy'),
  script('ProcessPoolExecutor with fork, AsyncClient', 'pool.py Executor fork buy_in_new_loop'),
  script('ProcessPoolExecutor with forkserver', 'pool.py Executor forkserver buy'),
  { ...script('gevent, two clients and a fork', 'greenlets.py gevent', ['gevent']), is_cheap: true },
  script('eventlet, two clients and a fork', 'greenlets.py eventlet', ['eventlet']),
  script('gevent, patched after the first request', 'greenlets.py gevent late', ['gevent']),
  script('eventlet, patched after the first request', 'greenlets.py eventlet late', ['eventlet']),
  script('Celery, prefork', 'tasks.py prefork', ['celery']),
  script('Celery, threads', 'tasks.py threads', ['celery']),
  script('Celery, gevent', 'tasks.py gevent', ['celery', 'gevent']),
  server(`${GUNICORN} shop:wsgi`, 1, ['gunicorn']),
  server(`${GUNICORN} --workers 2 --preload shop:wsgi`, 2, ['gunicorn']),
  server(`${GUNICORN} --workers 2 --threads 4 --preload shop:wsgi`, 2, ['gunicorn']),
  server(`${GUNICORN} --workers 2 -k gevent shop:wsgi`, 2, GEVENT_WORKER),
  server(`${GUNICORN} --workers 2 -k gevent --preload shop:wsgi`, 2, GEVENT_WORKER),
  server(`${GUNICORN} --workers 2 -k uvicorn.workers.UvicornWorker --preload shop:asgi`, 2, [
    'gunicorn',
    'uvicorn',
    'uvloop',
  ]),
  server(UWSGI, 1, ['uwsgi']),
  server(`${UWSGI} --master --processes 2`, 2, ['uwsgi']),
  server(`${UWSGI} --master --processes 2 --threads 2`, 2, ['uwsgi']),
  server(`${UWSGI} --master --processes 2 --lazy-apps`, 2, ['uwsgi']),
  server('waitress-serve --listen ADDRESS shop:wsgi', 1, ['waitress']),
  server('uvicorn --port PORT --loop asyncio shop:asgi', 1, ['uvicorn']),
  server('uvicorn --port PORT --loop uvloop --workers 2 shop:asgi', 2, ['uvicorn', 'uvloop']),
  server('hypercorn --bind ADDRESS --workers 2 shop:asgi', 2, ['hypercorn']),
];

function nodeHost(kind: string): () => string[] {
  return () => [process.execPath, `${PROJECT}dist/test/project/clients/hosts/node-host.js`, kind];
}

function javaHost(name: string, kind: string): Host {
  return {
    name: `Java: ${name}`,
    command: (directory) => [...buildJavaExample(source('Shop.java'), directory), kind],
    workers: 2,
    missing: JAVA.missing,
  };
}

function buildTokio(directory: string): string[] {
  const manifest = [
    '[package]\nname = "tokio-host"\nedition = "2024"',
    `[[bin]]\nname = "tokio-host"\npath = "${SOURCES}/tokio.rs"`,
    `[dependencies]\npaxosd = { path = "${PROJECT}clients/rust", default-features = false }`,
    'tokio = { version = "1", features = ["rt-multi-thread"] }',
  ];
  writeFileSync(join(directory, 'Cargo.toml'), manifest.join('\n'));
  const env = { CARGO_TARGET_DIR: join(directory, 'target'), CARGO_PROFILE_DEV_DEBUG: '0' };
  runTool({ ...RUST, env }, ['build', '--quiet'], directory);
  return [join(directory, 'target/debug/tokio-host')];
}

export const HOSTS: readonly Host[] = [
  ...PYTHON_HOSTS,
  { name: 'Node.js: cluster', command: nodeHost('cluster'), workers: 2, is_cheap: true },
  { name: 'Node.js: worker threads', command: nodeHost('threads'), workers: 2 },
  {
    name: 'Shell: a background job and command substitutions',
    command: () => ['bash', join(SOURCES, 'jobs.sh')],
    workers: 3,
    missing: SHELL.missing,
  },
  {
    name: 'Go: net/http, with copies of the client',
    command: (directory, address) => [buildExample(GO, source('server.go'), directory), address],
    workers: 1,
    is_server: true,
    missing: lacksPrograms('go'),
  },
  javaHost('a fixed pool that is also the executor', 'pool'),
  javaHost('virtual threads', 'virtual'),
  { name: 'Rust: Tokio', command: buildTokio, workers: 2, missing: lacksPrograms('cargo') },
  {
    name: 'Rust: fork',
    command: (directory) => [buildExample(RUST, source('daemon.rs'), directory)],
    workers: 2,
    is_cheap: true,
    missing: lacksPrograms('cargo'),
  },
];
