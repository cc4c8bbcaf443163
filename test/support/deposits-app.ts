/**
 * Accounts with a limit that differs between versions: `node deposits-app.js LIMIT [saves|cannot-load]`. The value `ann
 * 900` deposits and returns the balance; a read of `ann` returns the balance. The node may append further arguments.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '../../clients/typescript/app.js';

const [limit = '', states = ''] = process.argv.slice(2);
let balances = new Map<string, number>();

const balanceOf = (name: string): string => `${name} has ${balances.get(name) ?? 0}`;

function handle(value: string): string {
  const [name = '', amount = ''] = value.split(' ');
  if (name === 'die') process.exit(1);
  const total = (balances.get(name) ?? 0) + Number(amount);
  if (total > Number(limit)) return 'too much';
  balances.set(name, total);
  return balanceOf(name);
}

function load(path: string): void {
  if (states === 'cannot-load') throw new Error('there is no field "amounts"');
  balances = new Map(JSON.parse(readFileSync(path, 'utf8')) as [string, number][]);
}

const save = (path: string): void => writeFileSync(path, JSON.stringify([...balances]));

await runApp(handle, {
  read: balanceOf,
  ...(/^(saves|cannot-load)$/.test(states) && { state: { save, load } }),
});
