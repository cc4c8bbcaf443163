import { createHash } from 'node:crypto';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

/** The directory into which `get.sh` has installed the programs. */
const INSTALL_DIR = resolve(process.env['KEPT_PROGRAMS'] ?? 'programs');

/** After this time a client abandons its request and tries another machine. */
export const TIMEOUT_MS = 30_000;

/** The path of a file that `get.sh` has installed. */
export function fetched(...path: readonly string[]): string {
  return join(INSTALL_DIR, ...path);
}

/** Loads a database driver that `get.sh` has installed. */
export function requireDriver(name: string): unknown {
  return createRequire(fetched('drivers', 'package.json'))(name);
}

export interface Request {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly json?: unknown;
  readonly form?: Readonly<Record<string, string>>;
  readonly body?: string | FormData;
}

/** Resolves to the body of a response, or to the target of a redirect. Rejects if the status is an error. */
export async function httpRequest(url: string, request: Request = {}): Promise<string> {
  const { json, form } = request;
  const body =
    request.body ?? (json === undefined ? form && new URLSearchParams(form) : JSON.stringify(json));
  const { method = body === undefined ? 'GET' : 'POST' } = request;
  const response = await fetch(url, {
    method,
    headers: { ...(json !== undefined && { 'content-type': 'application/json' }), ...request.headers },
    body,
    redirect: 'manual',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const text = await response.text();
  if (response.status >= 400) throw new Error(`${method} ${url}: ${response.status} ${text.slice(0, 300)}`);
  return response.status >= 300 ? (response.headers.get('location') ?? '') : text;
}

export async function httpJson<Of>(url: string, request: Request = {}): Promise<Of> {
  return JSON.parse(await httpRequest(url, request)) as Of;
}

/** Like `httpRequest`, but also resolves if the object exists already. */
export function make(url: string, request: Request): Promise<unknown> {
  return httpRequest(url, request).catch((error: unknown) => {
    if (!/exist|taken|in use|duplicate|must-be-null/i.test(String(error))) throw error;
  });
}

export function basic(user: string, password: string): { readonly authorization: string } {
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` };
}

/** The 20 kB file that belongs to a text. */
export function contentOf(text: string): string {
  return createHash('shake256', { outputLength: 10_000 }).update(text).digest('hex');
}

/** A form with the file of `text`. All files have the same name, which is not ASCII. */
export function uploadOf(text: string, field: string, fields: Record<string, string> = {}): FormData {
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.set(name, value);
  form.set(field, new Blob([contentOf(text)]), UPLOAD_NAME);
  return form;
}

export const UPLOAD_NAME = 'résumé.txt';

export function expectText(text: string, response: string): void {
  if (!response.includes(text)) throw new Error(`the row has other contents: ${response.slice(0, 200)}`);
}

export function expectContent(text: string, found: string): void {
  if (found !== contentOf(text)) throw new Error(`the file has other contents: ${found.slice(0, 80)}`);
}
