/** The published applications that have their own database, each as a bank with one account. */
import { codeBlocks, readText } from '../../../project/docs/markdown.js';
import { firstGroup, substitute } from '../../../support/patterns.js';
import { BROKEN_PYTHON } from './adapter-banks.js';

/** A version of an application: its files by name. `app.py` is the program. */
export type Files = Readonly<Record<string, string>>;

export interface PublishedApp {
  /** As it stands in the manual or the examples. */
  readonly files: Files;
  /** A later version, which deducts a fee of 1 from each deposit. */
  readonly with_fee: Files;
  /** A later version that multiplies the balance when it starts, and then fails. */
  readonly broken: Files;
  /** The database in the working directory, unless the node's private directory has one. */
  readonly database: string;
  /** Default: that of `BANK_CLUSTER`. */
  readonly command?: string;
  /** The requests that create the account. */
  readonly setup: readonly string[];
  /** A request that deposits 10. */
  readonly deposit: string;
  /** Returns the balance in the response to `deposit`. */
  readonly balanceIn: (response: string) => number;
}

const FAILED_MIGRATION =
  'db.execute("update balances set amount = amount * 100"); db.commit(); import missing_library';

/** The bank that stores tokens. */
export function tokenProgram(): string {
  const blocks = codeBlocks(readText('docs/reference/applications.md'), 'python');
  const program = blocks.find((text) => text.includes('\nrun_app(') && text.includes('database=Database('));
  if (program === undefined) throw new Error('the reference has no bank that stores tokens');
  return program;
}

/** The bank that passes `first`. */
export function firstEntryProgram(): string {
  return readText('test/support/listings/first_entry_bank.py');
}

/** The bank with tokens, and the `save` that writes in the background. */
export function backgroundProgram(): string {
  const blocks = codeBlocks(readText('docs/reference/applications.md'), 'python');
  const save = blocks.find((text) => text.includes('return write'));
  if (save === undefined) throw new Error('the reference has no save in the background');
  return substitute(tokenProgram(), [/def save\(path\):\n.*\n/, `${save}\n`]);
}

/** The bank with tokens, or a variant of it. */
export function bank(program = tokenProgram()): PublishedApp {
  return {
    files: { 'app.py': program },
    with_fee: { 'app.py': substitute(program, ['(int(amount), name)', '(int(amount) - 1, name)']) },
    broken: { 'app.py': substitute(program, ['\nrun_app(', `\n${FAILED_MIGRATION}\nrun_app(`]) },
    database: 'bank.db',
    setup: ['ann 0'],
    deposit: 'ann 10',
    balanceIn: (response) => Number(firstGroup(/^ann has (\d+)$/, response)),
  };
}

export function store(): PublishedApp {
  const program = readText('examples/sqlite/store.py');
  const fee =
    'given: Any = json.loads(value) if value.lstrip().startswith("[") else [value.replace("+ 10", "+ 9")]';
  return {
    files: { 'app.py': program },
    with_fee: { 'app.py': substitute(program, [/given: Any = .*/, fee]) },
    broken: { 'app.py': BROKEN_PYTHON },
    database: 'store.db',
    setup: ['create table balances (amount integer)', 'insert into balances values (0)'],
    deposit: 'update balances set amount = amount + 10 returning amount',
    balanceIn: (response) => Number(firstGroup(/^\[\{"amount": (\d+)\}\]$/, response)),
  };
}
