/** A key-value application with the planted fault that its first argument names: `leak` or `lost-write`. */
import { openSync } from 'node:fs';
import { runApp } from '../../../clients/typescript/index.js';

/** Far more than the tolerance between two readings, and far below the limit of open files. */
const LEAK_INTERVAL_MS = 20;

const fault = process.argv[2];
const values = new Map<string, string>();

function read(text: string): string {
  const { key } = JSON.parse(text) as { key: string };
  return JSON.stringify({ ok: true, value: values.get(key) });
}

function handle(text: string): string {
  const { key, value } = JSON.parse(text) as { key: string; value: string };
  if (fault !== 'lost-write' || key !== 'key0') values.set(key, value);
  return JSON.stringify({ ok: true, value });
}

if (fault === 'leak') setInterval(() => openSync('/dev/null', 'r'), LEAK_INTERVAL_MS).unref();
await runApp(handle, { read });
