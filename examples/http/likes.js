/** An ordinary HTTP service that counts likes. It has no knowledge of paxosd. */
import { createServer } from 'node:http';

/** @type {Record<string, number>} */
let likes = {};

/**
 * @param {string} method
 * @param {string} name
 * @param {string} body
 */
function serve(method, name, body) {
  if (method === 'POST') likes[name] = (likes[name] ?? 0) + 1;
  if (method === 'PUT' && name === '') likes = /** @type {typeof likes} */ (JSON.parse(body));
  return name === '' ? likes : { [name]: likes[name] ?? 0 };
}

createServer((request, response) => {
  let body = '';
  request.setEncoding('utf8').on('data', (text) => (body += String(text)));
  request.on('end', () => {
    const answer = serve(request.method ?? '', (request.url ?? '').slice(1), body);
    response.setHeader('content-type', 'application/json').end(`${JSON.stringify(answer)}\n`);
  });
}).listen(Number(process.env.PORT), '127.0.0.1');
