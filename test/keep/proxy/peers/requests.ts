/** The requests that curl and a browser send to the programs of `programs.ts`. */
import type { PeerProgram } from './programs.js';

interface Case {
  /** Matches the client's result without the proxy, which shows that the case exercises its subject. */
  readonly expected: RegExp;
  /** The programs that support the case; by default all. */
  readonly only?: readonly PeerProgram['name'][];
}

export interface CurlCase extends Case {
  /** A word that starts with a slash is a URL of the program. */
  readonly words: readonly string[];
}

export interface BrowserCase extends Case {
  /** The body of an async function in a page of the program. `release()` lets `/stream` continue. */
  readonly script: string;
}

/** The files `small` and `large` are in curl's working directory. */
const SMALL = ['--data-binary', '@small'];
export const LARGE = ['--data-binary', '@large', '-H', 'Expect:'];
const EXPECT = ['-H', 'Expect: 100-continue', '--expect100-timeout', '60'];
const headers = (...lines: string[]): string[] => lines.flatMap((line) => ['-H', line]);
const UPGRADE = headers(
  'Connection: Upgrade',
  'Upgrade: websocket',
  `Sec-WebSocket-Key: ${'A'.repeat(22)}==`,
);

/** uWSGI ignores `Expect`, and passes no chunked body to WSGI. */
const NOT_UWSGI = ['Go', 'Gunicorn', 'Node.js', 'nginx'] as const;

export const CURL_CASES: Readonly<Record<string, CurlCase>> = {
  'a GET with an unusual target and headers': {
    words: [
      '--path-as-is',
      ...headers('A: 1', 'A: 2', 'Empty;', 'Name: café', `Long: ${'x'.repeat(7_000)}`),
      '/echo/../a%2Fb//c;d?e=%00&f=%C3%A9+|',
    ],
    expected: /^HTTP\/1.1 200[^]*set-cookie: a=1\nset-cookie: b=2/,
  },
  'a HEAD and a GET on one connection': {
    words: ['--head', '/echo', '--next', '--include', '/echo'],
    expected: /200[^]*200/,
  },
  'three POSTs on one connection': {
    words: [...SMALL, '/echo?1', '/echo?2', '/echo?3'],
    expected: /(200[^]*small body[^]*){3}/,
  },
  'a large POST': { words: [...LARGE, '/echo'], expected: /content-length: 8388608/ },
  'a POST without a body': { words: ['-X', 'POST', '/echo'], expected: /^HTTP\/1.1 200/ },
  'a chunked PUT': {
    words: ['-X', 'PUT', ...LARGE, '-H', 'Transfer-Encoding: chunked', '/echo'],
    expected: /content-length: 8388608/,
    only: NOT_UWSGI,
  },
  'a DELETE with a body': { words: ['-X', 'DELETE', ...SMALL, '/echo'], expected: /small body/ },
  'a WebDAV method': { words: ['-X', 'PROPFIND', ...SMALL, '/echo'], expected: /small body/ },
  'OPTIONS for the whole server': {
    words: ['-X', 'OPTIONS', '--request-target', '*', '/'],
    expected: /^HTTP\/1.1 [24]00/,
  },
  'HTTP/1.0': { words: ['--http1.0', ...SMALL, '/echo'], expected: /small body/ },
  'an offer of HTTP/2': {
    words: ['--http2', ...SMALL, '/echo'],
    expected: /small body/,
    only: ['Go', 'Gunicorn', 'uWSGI'],
  },
  'responses without a body': {
    words: ['/status/204', '/status/304', '/status/500', '/echo'],
    expected: /204[^]*304[^]*500[^]*200/,
  },
  'a redirect after a POST': { words: ['--location', ...SMALL, '/status/303'], expected: /303[^]*200/ },
  'a stream': { words: ['/stream'], expected: /data: first\n\ndata: second/ },
  'a stream in HTTP/1.0': { words: ['--http1.0', '/stream'], expected: /data: first\n\ndata: second/ },
  'an early error': { words: [...SMALL, '/early'], expected: /^HTTP\/1.1 413/ },
  'an accepted Expect': {
    words: [...EXPECT, ...SMALL, '/echo'],
    expected: /^HTTP\/1.1 100[^]*small body/,
    only: NOT_UWSGI,
  },
  'an ignored Expect': {
    words: [...EXPECT, '--expect100-timeout', '0.1', ...SMALL, '/echo'],
    expected: /^HTTP\/1.1 200[^]*small body/,
    only: ['uWSGI'],
  },
  'a refused Expect': { words: [...EXPECT, ...SMALL, '/early'], expected: /HTTP\/1.1 413/ },
  'an unknown Expect': {
    words: ['-H', 'Expect: nothing', ...SMALL, '/echo'],
    expected: /^HTTP\/1.1 (417|200)/,
  },
  'early hints': {
    words: ['/hints'],
    expected: /^HTTP\/1.1 103[^]*rel=help[^]*200/,
    only: ['Go', 'Gunicorn', 'uWSGI', 'Node.js'],
  },
  trailers: {
    words: [...headers('TE: trailers', 'Connection: TE'), '/trailers'],
    expected: /trailer: Checksum[^]*bodyChecksum: abc/,
    only: ['Go', 'Node.js'],
  },
  'a POST on a reused connection whose response lacks bytes': {
    words: [...SMALL, '/echo', '/cut/length'],
    expected: /partial[^]*exit 18/,
  },
  'a POST on a reused connection whose response lacks its end': {
    words: [...SMALL, '/echo', '/cut/chunks'],
    expected: /partial/,
  },
  'an upgrade': { words: [...UPGRADE, '/socket'], expected: /^HTTP\/1.1 101[^]*hello/ },
  'a declined upgrade': {
    words: [...UPGRADE, '/early', '/echo'],
    expected: /413[^]*200/,
    only: ['Go', 'Gunicorn', 'uWSGI'],
  },
  'ranges of a file': { words: ['--range', '5-14', '/file'], expected: /206[^]*5678901234/, only: ['nginx'] },
  'a compressed file': {
    words: ['--compressed', '/file'],
    expected: /content-encoding: gzip/,
    only: ['nginx'],
  },
};

/** Available to the scripts. It returns the status, the headers and the body or its failure. */
export const BROWSER_PRELUDE = `const send = async (url, body) => {
  const response = await fetch(url, body && { method: 'POST', body });
  const headers = [...response.headers].map(([name, value]) => name + ': ' + value + '\\r\\n').join('');
  const text = await response.text().catch(() => 'truncated');
  return 'HTTP/1.1 ' + response.status + ' ' + response.statusText + '\\r\\n' + headers + '\\r\\n' + text;
};`;

export const BROWSER_CASES: Readonly<Record<string, BrowserCase>> = {
  'POSTs with cookies': {
    script: `return (await send('/echo?1', 'één')) + (await send('/echo?2', 'two'))`,
    expected: /200[^]*één[^]*200[^]*two/,
  },
  'concurrent POSTs': {
    script: `return (await Promise.all(Array.from({ length: 24 }, (_, i) => send('/echo?' + i, 'body ' + i)))).join('')`,
    expected: /body 23$/,
  },
  'a large upload': {
    script: `return send('/echo', new Blob(['0123456789'.repeat(500000)]))`,
    expected: /content-length: 5000000/,
  },
  'a redirect that repeats a POST': {
    script: `return send('/status/307', 'again')`,
    expected: /200[^]*again/,
  },
  'an early error': { script: `return send('/early', 'small body')`, expected: /^HTTP\/1.1 413/ },
  'a POST whose response lacks bytes': {
    script: `return send('/cut/length', 'once')`,
    expected: /truncated/,
  },
  'server-sent events': {
    script: `const [source, events] = [new EventSource('/stream'), []];
      await new Promise((resolve) => (source.onmessage = ({ data }) => (events.push(data) === 1 ? release() : resolve(source.close()))));
      return events.join()`,
    expected: /^first,second$/,
  },
  'a WebSocket': {
    script: `const [socket, messages] = [new WebSocket('ws://' + location.host + '/socket?reply'), []];
      await new Promise((resolve) => (socket.onmessage = ({ data }) => (messages.push(data) === 1 ? socket.send('ping') : resolve(socket.close()))));
      return messages.join()`,
    expected: /^hello,ping$/,
  },
};
