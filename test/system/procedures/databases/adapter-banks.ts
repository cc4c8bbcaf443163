/** The bank with one account, written with the SQLite adapter of each SDK. */
import { pathToFileURL } from 'node:url';
import { firstGroup, substitute } from '../../../support/patterns.js';
import { PROJECT } from '../../../support/project.js';
import type { PublishedApp } from './applications.js';

const SCHEMA = 'create table balances (name text primary key, amount integer)';

/** This fails if it runs twice. */
const SECOND_MIGRATION = 'create table fees (amount integer); insert into fees values (1)';

const FEE = 'amount + ? - (select sum(amount) from fees)';

/** It has the statements and responses of the bank that stores its own tokens. */
export const PYTHON_BANK = `from paxosd_client import AppError, SqliteApp

def deposit(db, value, request):
    name, _, amount = value.partition(" ")
    if not (name.isalpha() and amount.isdecimal() and len(name) < 100 and len(amount) < 10):
        raise AppError("usage: NAME AMOUNT")
    db.execute("insert or ignore into balances values (?, 0)", (name,))
    db.execute("update balances set amount = amount + ? where name = ?", (int(amount), name))
    request.later(name, request.time_ms + 365 * 86_400_000)
    return "%s has %d" % db.execute("select * from balances where name = ?", (name,)).fetchone()

def expire(db, name, request):
    db.execute("delete from balances where name = ?", (name,))

SqliteApp(migrations=["${SCHEMA}"], handle=deposit, later=expire).run()
`;

export const NODE_BANK = `import { DatabaseSync } from 'node:sqlite';
import { SqliteApp } from '${pathToFileURL(`${PROJECT}dist/clients/typescript/index.js`).href}';

function deposit(db, value, request) {
  const [name, amount] = value.split(' ');
  db.prepare('insert or ignore into balances values (?, 0)').run(name);
  db.prepare('update balances set amount = amount + ? where name = ?').run(Number(amount), name);
  request.later(name, request.time_ms + 365 * 86_400_000);
  return name + ' has ' + db.prepare('select amount from balances where name = ?').get(name).amount;
}

function expire(db, name) {
  db.prepare("delete from balances where name = ?").run(name);
}

const open = (path) => new DatabaseSync(path);
await new SqliteApp({ open, migrations: ["${SCHEMA}"], handle: deposit, later: expire }).run();
`;

const MULTIPLY = 'update balances set amount = amount * 100';

/** These programs change the database without the adapter, and then fail. */
export const BROKEN_PYTHON = `import os, sqlite3
path = "bank.db" if os.path.exists("bank.db") else os.environ["PAXOSD_APP_DIR"] + "/app.db"
sqlite3.connect(path, autocommit=True).execute("${MULTIPLY}")
import missing_library
`;

const BROKEN_NODE = `import { DatabaseSync } from 'node:sqlite';
new DatabaseSync(process.env.PAXOSD_APP_DIR + '/app.db').exec('${MULTIPLY}');
await import('missing-library');
`;

function bankOf(file: string, program: string, broken: string): PublishedApp {
  const with_fee = substitute(
    program,
    [`"${SCHEMA}"`, `"${SCHEMA}", "${SECOND_MIGRATION}"`],
    ['amount + ?', FEE],
  );
  return {
    files: { [file]: program },
    with_fee: { [file]: with_fee },
    broken: { [file]: broken },
    database: 'bank.db',
    setup: ['ann 0'],
    deposit: 'ann 10',
    balanceIn: (response) => Number(firstGroup(/^ann has (\d+)$/, response)),
  };
}

/** Its database is outside the data directory, so a new or restored node finds that of its predecessor. */
export function pythonAdapterBank(program = PYTHON_BANK): PublishedApp {
  return bankOf(
    'app.py',
    substitute(program, ['later=expire', 'later=expire, path="bank.db"']),
    BROKEN_PYTHON,
  );
}

export function nodeAdapterBank(program = NODE_BANK): PublishedApp {
  return { ...bankOf('app.mjs', program, BROKEN_NODE), command: 'node app.mjs' };
}

/** The next version of a bank without the adapter uses it, with a database in the private directory. */
export function adopting(bank: PublishedApp): PublishedApp {
  return { ...bank, with_fee: bankOf('app.py', PYTHON_BANK, BROKEN_PYTHON).with_fee };
}
