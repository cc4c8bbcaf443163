/** An HTTP gateway that submits requests to the log: `node front.js 8080 7101,7102,7103` */
import { createServer } from 'node:http';
import { Client, parseServers, RequestError } from 'paxosd/client';
import { forwarded, pack, readAll, unpack } from './message.js';

/** @typedef {import('./message.js').Answer} Answer */

/** Larger values cannot be logged. */
const MAX_BODY_BYTES = 1024 * 1024;

/**
 * Submits a request to the leader and returns the service's response.
 *
 * @param {import('node:http').IncomingMessage} request
 * @returns {Promise<Answer>}
 */
async function ask(request) {
  const { method = '', url: path = '', headers } = request;
  const body = pack(await readAll(request, MAX_BODY_BYTES));
  const value = JSON.stringify({ method, path, headers: forwarded(headers), ...body });
  const changes = method !== 'GET' && method !== 'HEAD';
  const { value: answer } = await (changes ? client.request(value) : client.read(value));
  return answer.startsWith('error: ') ? explain(400, answer) : /** @type {Answer} */ (JSON.parse(answer));
}

/**
 * @param {number} status
 * @param {string} text
 * @returns {Answer}
 */
function explain(status, text) {
  return { status, headers: { 'content-type': 'text/plain' }, body: `${text}\n` };
}

/**
 * Converts an error to a response. Clients such as `curl --retry` retry after 503 and 504, which is safe only
 * if the request was not executed or has an idempotency key.
 *
 * @param {unknown} error
 * @param {boolean} has_key
 */
function errorResponse(error, has_key) {
  const text = String(error);
  if (error instanceof RangeError) return explain(413, text);
  if (!(error instanceof RequestError)) return explain(400, text);
  if (error.code === 'value-too-large') return explain(413, text);
  if (error.certainty === 'definite') return explain(503, `${text}\nThe request was not executed.`);
  if (error.certainty === 'executed') return explain(410, `${text}\nThe request was executed.`);
  return explain(has_key ? 504 : 409, `${text}\nThe request may have been executed.`);
}

/** Reports invalid arguments and a port that is in use. */
process.on('uncaughtException', ({ message }) => {
  process.stderr.write(`front.js: ${message}\n`);
  process.exit(1);
});

const [address, servers] = process.argv.slice(2);
if (address === undefined || servers === undefined) {
  process.stderr.write('Usage: front.js [HOST:]PORT SERVERS\n');
  process.exit(2);
}
const client = new Client({ servers });
const [place] = parseServers(address);
createServer((request, response) => {
  ask(request)
    .catch((/** @type {unknown} */ error) => errorResponse(error, 'idempotency-key' in request.headers))
    .then(({ status, headers, ...body }) => {
      response.statusCode = status;
      for (const [name, text] of Object.entries(headers)) {
        if (text !== undefined) response.setHeader(name, text);
      }
      response.end(unpack(body));
    })
    // The response does not come from the adapter.
    .catch(() => response.destroy());
}).listen(place);
