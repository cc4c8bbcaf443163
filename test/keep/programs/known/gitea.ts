import { execFile, execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { DATA, type TriedProgram } from '../program.js';
import { firstGroup } from '../../../support/patterns.js';
import {
  httpRequest,
  httpJson,
  contentOf,
  expectContent,
  fetched,
  make,
  TIMEOUT_MS,
  uploadOf,
} from './support.js';

const GITEA = fetched('gitea/bin/gitea');

/** Gitea adds its generated secrets to this file, which is in the replicated directory. */
const SETTINGS = `I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_TIMEOUT = 20000
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
`;

/**
 * Gitea stores absolute paths in its settings and hooks, so it needs the same path on every machine. This link
 * leads to the directory of the primary.
 */
const currentOf = (machine_dir: string): string => join(machine_dir, '..', 'current');

/** The access token, and the repository from which the clients push. */
const client = { token: '', repository: '' };

const headers = (): Record<string, string> => ({ authorization: `token ${client.token}` });

async function git(input: string, ...args: string[]): Promise<void> {
  const env = { ...process.env, HOME: client.repository, GIT_TERMINAL_PROMPT: '0' };
  const running = promisify(execFile)('git', args, { cwd: client.repository, env, timeout: TIMEOUT_MS });
  running.child.stdin?.on('error', () => undefined).end(input);
  await running;
}

/** Pushes a branch with one file. */
async function push(url: string, text: string): Promise<void> {
  const content = contentOf(text);
  const commit = `commit refs/heads/${text}\ncommitter ann <ann@here.example> 0 +0000\ndata 0\n`;
  await git(`${commit}M 644 inline file\ndata ${content.length}\n${content}\n`, 'fast-import', '--quiet');
  await git('', 'push', '--quiet', `${url.replace('//', `//ann:${client.token}@`)}/ann/tried.git`, text);
}

function writeSettings(machine_dir: string): void {
  mkdirSync(join(machine_dir, DATA, 'custom', 'conf'), { recursive: true });
  writeFileSync(join(machine_dir, DATA, 'custom', 'conf', 'app.ini'), SETTINGS);
}

const gitea: TriedProgram = {
  name: 'Gitea',
  directory: DATA,
  file: `${DATA}/data/gitea.db`,
  query: 'select name from issue',
  install(machine_dir, _, is_first) {
    if (!is_first) return;
    writeSettings(machine_dir);
    symlinkSync(machine_dir, currentOf(machine_dir));
    const run = (line: string): string => {
      const args = ['-w', join(currentOf(machine_dir), DATA), ...line.split(' ')];
      return execFileSync(GITEA, args, { encoding: 'utf8', env: { ...process.env, HOME: machine_dir } });
    };
    run('migrate');
    const user = '--username ann --email ann@here.example --random-password --must-change-password=false';
    client.token = firstGroup(/([0-9a-f]{40})/, run(`admin user create ${user} --access-token`));
    rmSync(currentOf(machine_dir));
    client.repository = join(machine_dir, '..', 'client.git');
    execFileSync('git', ['init', '--quiet', '--bare', client.repository]);
  },
  run: (port, machine_dir) =>
    `sh -c 'ln -sfn "$1" "$2" && exec "$0" -w "$2/${DATA}" web --port ${port}' ` +
    `'${GITEA}' '${machine_dir}' '${currentOf(machine_dir)}'`,
  begin: (url) =>
    make(`${url}/api/v1/user/repos`, { json: { name: 'tried', auto_init: true }, headers: headers() }),
  async write(url, title) {
    const issues = `${url}/api/v1/repos/ann/tried/issues`;
    const { number } = await httpJson<{ number: number }>(issues, { json: { title }, headers: headers() });
    const upload = { body: uploadOf(title, 'attachment'), headers: headers() };
    const { uuid } = await httpJson<{ uuid: string }>(`${issues}/${number}/assets`, upload);
    await push(url, title);
    return uuid;
  },
  async verify(url, text, _, uuid) {
    for (const path of [`attachments/${String(uuid)}`, `api/v1/repos/ann/tried/raw/file?ref=${text}`]) {
      expectContent(text, await httpRequest(`${url}/${path}`, { headers: headers() }));
    }
  },
  check(directory, texts) {
    const repository = ['--git-dir', join(directory, 'data', 'gitea-repositories', 'ann', 'tried.git')];
    execFileSync('git', [...repository, 'fsck', '--full', '--no-dangling'], { stdio: 'pipe' });
    for (const text of texts) {
      expectContent(text, execFileSync('git', [...repository, 'show', `${text}:file`], { encoding: 'utf8' }));
    }
  },
};

export default gitea;
