import { parseArgs } from 'node:util';

/** An HTTP call target, as configured by the operator. */
export interface Service {
  readonly url: URL;
  /** Path of a file with additional headers. */
  readonly headers?: string | undefined;
  /** Whether the host name may resolve to an internal address. */
  readonly inside: boolean;
}

/** Whether the first word of a call target is a URL rather than a program. */
export function isUrl(word: string): boolean {
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(word);
}

/** Parses and validates a service URL. Throws an Error. */
export function readUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !['http:', 'https:'].includes(url.protocol)) {
    throw new Error('the target is not an HTTP or HTTPS URL, such as https://pay.example/charges');
  }
  if (url.username !== '' || url.password !== '') {
    throw new Error(
      'credentials in a URL are visible to all users of this machine; ' +
        'put "Authorization: …" in a file and pass it with --headers',
    );
  }
  return url;
}

/** Parses a URL target and its options. Throws an Error. */
export function readService(words: readonly string[]): Service {
  const { values, positionals } = parseArgs({
    args: [...words],
    allowPositionals: true,
    options: { headers: { type: 'string' }, inside: { type: 'boolean' } },
  });
  const [url = '', ...more] = positionals;
  if (more.length > 0) {
    throw new Error('unexpected argument after the URL; only --headers and --inside may follow it');
  }
  return { url: readUrl(url), headers: values.headers, inside: values.inside === true };
}
