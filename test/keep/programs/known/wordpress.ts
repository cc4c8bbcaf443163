import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readText, section } from '../../../project/docs/markdown.js';
import { stepsOf } from '../../../project/docs/page.js';
import { substitute } from '../../../support/patterns.js';
import { DATA, type TriedProgram } from '../program.js';
import { SERVERS } from './line-protocol.js';
import { contentOf, expectContent, expectText, httpJson, httpRequest, TIMEOUT_MS } from './support.js';

/** The prefix for the recipe's command. */
export const CONFINE = join(SERVERS, 'confine_wordpress.sh');

/** A substitution for the recipe's settings. Without it, WordPress asks wordpress.org for updates. */
export const STAY_OFFLINE = ['<?php\n', "<?php\ndefine('WP_HTTP_BLOCK_EXTERNAL', true);\n"] as const;

const ACCOUNT = { name: 'demo', password: 'made-up-password-1' };

type Headers = Record<string, string>;

interface Media {
  readonly id: number;
  readonly source_url: string;
  readonly title: { readonly rendered: string };
}

/** Creates the files of the recipe. The first machine also runs its first commands, which create the data. */
function install(machine_dir: string, port: number, is_first: boolean): void {
  const recipe = substitute(
    section(readText('docs/guides/recipes.md'), '## WordPress with MariaDB'),
    ['127.0.0.1:3000', `127.0.0.1:${port}`],
    STAY_OFFLINE,
  );
  const steps = stepsOf(recipe);
  for (const { name, text } of steps.filter((step) => step.kind === 'file')) {
    mkdirSync(dirname(join(machine_dir, name)), { recursive: true });
    writeFileSync(join(machine_dir, name), text);
  }
  if (!is_first) return;
  const { text } = steps.find((step) => step.kind === 'commands')!;
  const env = { ...process.env, HOME: machine_dir };
  execFileSync('bash', ['-ec', text], { cwd: machine_dir, env, stdio: 'pipe' });
}

async function logIn(url: string): Promise<Headers> {
  const response = await fetch(`${url}/wp-login.php`, {
    method: 'POST',
    body: new URLSearchParams({ log: ACCOUNT.name, pwd: ACCOUNT.password }),
    redirect: 'manual',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  await response.body?.cancel();
  const cookie = response.headers
    .getSetCookie()
    .map((header) => header.replace(/;.*/, ''))
    .join('; ');
  const nonce = await httpRequest(`${url}/wp-admin/admin-ajax.php?action=rest-nonce`, {
    headers: { cookie },
  });
  return { cookie, 'x-wp-nonce': nonce };
}

/** Each write is an upload, which consists of rows in MariaDB and a file. */
const wordpress: TriedProgram = {
  name: 'WordPress',
  directory: DATA,
  ignored: ['run', 'mysql/ibtmp1'],
  install,
  run: () => `${CONFINE} bash wordpress.sh`,
  async begin(url) {
    const form = {
      weblog_title: 'Notes',
      user_name: ACCOUNT.name,
      admin_email: 'demo@example.com',
      admin_password: ACCOUNT.password,
      admin_password2: ACCOUNT.password,
    };
    await httpRequest(`${url}/wp-admin/install.php?step=2`, { form });
    return logIn(url);
  },
  async write(url, text, headers) {
    const body = new FormData();
    body.set('title', text);
    body.set('file', new Blob([contentOf(text)]), `${text}.txt`);
    const request = { headers: headers as Headers, body };
    return (await httpJson<Media>(`${url}/?rest_route=/wp/v2/media`, request)).id;
  },
  async verify(url, text, _, id) {
    const { title, source_url } = await httpJson<Media>(`${url}/?rest_route=/wp/v2/media/${String(id)}`);
    expectText(text, title.rendered);
    expectContent(text, await httpRequest(url + new URL(source_url).pathname));
  },
};

export default wordpress;
