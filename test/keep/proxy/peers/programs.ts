/**
 * One test program on five HTTP servers. Each appends the requests that it executes to `requests.jsonl` in its
 * working directory, and serves these routes:
 *
 * - `/echo` returns the body and sets two cookies. `/hints` sends 103 first.
 * - `/early` responds with 413 without reading the body.
 * - `/stream` sends one event, and another once the file `released` exists.
 * - `/cut/length` and `/cut/chunks` end the connection in the middle of the body.
 * - `/status/N` has a `Location` and no body. `/trailers` has a trailer, except on WSGI.
 * - `/socket` is a WebSocket that sends a greeting. With `?reply` it then returns a message of four bytes.
 */
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { PROJECT, runToEnd } from '../../../support/process.js';

const SOURCES = `${PROJECT}test/keep/proxy/peers`;
const NODE_SERVER = fileURLToPath(new URL('server.js', import.meta.url));

export interface PeerProgram {
  readonly name: 'Go' | 'Gunicorn' | 'uWSGI' | 'Node.js' | 'nginx';
  /** The executable that must be on PATH. */
  readonly needs: string;
  /** Prepares `directory`, and returns the commands to run there. The first listens on `port`, a second on `inner`. */
  readonly install: (directory: string, port: number, inner: number) => Promise<string[][]>;
}

/** nginx serves `/file` and `/early` itself, and passes the other routes to the program for Node.js. */
function nginxConfiguration(directory: string, port: number, inner: number): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${directory};`,
  );
  return `daemon off; master_process off; pid nginx.pid; events {}
http {
  ${temporary.join(' ')}
  access_log off;
  map $http_upgrade $mode { default upgrade; '' close; }
  server {
    listen 127.0.0.1:${port};
    client_max_body_size 0;
    location = /file { root ${directory}; gzip on; gzip_types *; }
    location = /early { client_max_body_size 1; }
    location / {
      proxy_pass http://127.0.0.1:${inner};
      proxy_http_version 1.1;
      proxy_buffering off;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection $mode;
    }
  }
}`;
}

export const PROGRAMS: readonly PeerProgram[] = [
  {
    name: 'Go',
    needs: 'go',
    async install(directory, port) {
      const env = { GOTOOLCHAIN: 'local', GOPROXY: 'off', CGO_ENABLED: '0' };
      const build = ['go', 'build', '-o', 'server', `${SOURCES}/server.go`];
      const { code, stderr } = await runToEnd(build, { cwd: directory, env, timeout_ms: 300_000 });
      if (code !== 0) throw new Error(`cannot build server.go: ${stderr}`);
      return [[join(directory, 'server'), `${port}`]];
    },
  },
  {
    name: 'Gunicorn',
    needs: 'gunicorn',
    async install(directory, port) {
      await copyFile(`${SOURCES}/wsgi.py`, join(directory, 'wsgi.py'));
      return [
        ['gunicorn', '--bind', `127.0.0.1:${port}`, '--threads', '16', '--graceful-timeout', '0', 'wsgi'],
      ];
    },
  },
  {
    name: 'uWSGI',
    needs: 'uwsgi_python3',
    async install(directory, port) {
      await copyFile(`${SOURCES}/wsgi.py`, join(directory, 'wsgi.py'));
      const flags = ['--threads', '16', '--buffer-size', '32768', '--socket-timeout', '120', '--die-on-term'];
      return [['uwsgi_python3', '--http-socket', `127.0.0.1:${port}`, '--wsgi-file', 'wsgi.py', ...flags]];
    },
  },
  {
    name: 'Node.js',
    needs: 'node',
    install: (_, port) => Promise.resolve([[process.execPath, NODE_SERVER, `${port}`]]),
  },
  {
    name: 'nginx',
    needs: 'nginx',
    async install(directory, port, inner) {
      await writeFile(join(directory, 'nginx.conf'), nginxConfiguration(directory, port, inner));
      await writeFile(join(directory, 'file'), '0123456789'.repeat(100_000));
      return [
        ['nginx', '-p', directory, '-c', 'nginx.conf', '-e', 'stderr'],
        [process.execPath, NODE_SERVER, `${inner}`],
      ];
    },
  },
];
