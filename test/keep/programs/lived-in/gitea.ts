import { pbkdf2Sync } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import known from '../known/gitea.js';
import { expectText, httpJson, httpRequest, make } from '../known/support.js';
import { DATA } from '../program.js';
import { execute, growDatabase } from '../sqlite.js';
import { runStandalone } from '../standalone.js';
import { substitute } from '../../../support/patterns.js';
import { OLD_TEXT, READABLE_ROWS, type LivedInProgram } from './data-sets.js';

const ISSUES = 'api/v1/repos/ann/tried/issues';

/** A data set outlives the run that creates it, so this token replaces the random one. */
const TOKEN = 'a'.repeat(40);
const HEADERS = { authorization: `token ${TOKEN}` };
const SET_TOKEN = `update access_token set token_salt = 'salt', token_last_eight = '${TOKEN.slice(-8)}',
  token_hash = '${pbkdf2Sync(TOKEN, 'salt', 10_000, 50, 'sha256').toString('hex')}'`;

const ISSUES_PER_MB = 10;

/** Inserts issues and comments directly, so they are missing from the search index. */
function addHistory(database: string, mb: number): void {
  const issues = Math.max(READABLE_ROWS, Math.round(mb * ISSUES_PER_MB));
  execute(
    database,
    `with recursive numbers (n) as (select 1 union all select n + 1 from numbers limit ${issues})
    insert into issue (repo_id, "index", poster_id, name, content, is_closed, is_pull)
      select 1, n, 1, 'old', ${OLD_TEXT}, true, false from numbers;
    replace into issue_index (group_id, max_index) values (1, ${issues})`,
  );
  growDatabase(
    database,
    mb,
    `insert into comment (type, poster_id, issue_id, content) select 0, 1, 1 + n % ${issues}, ${OLD_TEXT} from numbers`,
  );
}

/** Uses a rollback journal. A new issue takes several transactions, and also changes a queue and the search index. */
const gitea: LivedInProgram = {
  ...known,
  front_mode: 'http',
  old_rows: 'select id, issue_id, content from comment',
  async fill(machine_dir, mb) {
    const database = join(machine_dir, DATA, 'data', 'gitea.db');
    execute(database, SET_TOKEN);
    await runStandalone(gitea, machine_dir, () => Promise.resolve());
    addHistory(database, mb);
    // Gitea has recorded its absolute path, which differs in each copy.
    const settings = join(machine_dir, DATA, 'custom', 'conf', 'app.ini');
    writeFileSync(settings, substitute(readFileSync(settings, 'utf8'), [/^WORK_PATH.*\n/m, '']));
  },
  begin: (url) =>
    make(`${url}/api/v1/user/repos`, { json: { name: 'tried', auto_init: true }, headers: HEADERS }),
  write: async (url, title) =>
    (await httpJson<{ number: number }>(`${url}/${ISSUES}`, { json: { title }, headers: HEADERS })).number,
  // Reads are anonymous, because each use of a token is recorded in the database.
  readOld: (url, n) => httpRequest(`${url}/${ISSUES}/${n}`),
  verify: async (url, text, _, number) =>
    expectText(text, await httpRequest(`${url}/${ISSUES}/${String(number)}`)),
  check: undefined,
};

export default gitea;
