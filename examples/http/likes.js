/** An ordinary HTTP service that counts likes. It has no knowledge of paxosd. */
import { createServer } from 'node:http';

/** @type {Map<string, number>} */
let likes = new Map();

/**
 * Returns false if the body is not a saved state. Any client can send one, so it must not crash the service.
 *
 * @param {string} body
 */
function restore(body) {
  try {
    const entries = Object.entries(/** @type {Record<string, number>} */ (JSON.parse(body)));
    if (!entries.every(([, count]) => Number.isSafeInteger(count))) return false;
    likes = new Map(entries);
    return true;
  } catch {
    return false;
  }
}

/**
 * @param {string} method
 * @param {string} name
 * @param {string} body
 */
function serve(method, name, body) {
  if (method === 'POST') likes.set(name, (likes.get(name) ?? 0) + 1);
  if (method === 'PUT' && name === '' && !restore(body)) return undefined;
  return name === '' ? Object.fromEntries(likes) : { [name]: likes.get(name) ?? 0 };
}

createServer((request, response) => {
  let body = '';
  request.setEncoding('utf8').on('data', (text) => (body += String(text)));
  request.on('end', () => {
    const answer = serve(request.method ?? '', (request.url ?? '').slice(1), body);
    if (answer === undefined) response.writeHead(400).end('expected a JSON object of counts\n');
    else response.setHeader('content-type', 'application/json').end(`${JSON.stringify(answer)}\n`);
  });
}).listen(Number(process.env.PORT), '127.0.0.1');
