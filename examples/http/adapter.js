/**
 * An application that replicates a deterministic HTTP service: `node adapter.js COMMAND…`. Each node starts
 * its own instance of the service, which listens on 127.0.0.1 at $PORT, and sends it the same requests in the
 * same order.
 *
 * The adapter exits when the service does, and vice versa. A restarted service is empty, and the log is
 * replayed to it. The adapter's response texts are replicated state and must not change.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { Agent, request as ask } from 'node:http';
import { connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError, runApp } from 'paxosd/client';
import { forwarded, pack, readAll, unpack } from './message.js';

/** @typedef {import('./message.js').Request} Request */
/** @typedef {{ sign: string, answer: string }} Known */
/** @typedef {{ answers: [string, Known][], state: import('./message.js').Packed }} Saved */

const HOST = '127.0.0.1';
const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const READING = ['GET', 'HEAD'];

/** Response headers that describe the content. Others, such as Date, would differ between nodes. */
const ANSWERED = [
  ...['content-type', 'content-encoding', 'content-language', 'content-disposition', 'content-range'],
  ...['location', 'link', 'etag', 'vary', 'cache-control', 'allow', 'www-authenticate', 'set-cookie'],
];

/**
 * The timeout is short because services close idle connections, and a request that races with the close can
 * be lost.
 */
const agent = new Agent({ keepAlive: true, maxSockets: 1, timeout: 1000 });

/**
 * The service's port is below the ephemeral range. The kernel could assign an ephemeral port to another socket
 * before the service listens, and the adapter would then send its requests to that socket.
 */
const FIRST_PORT = 10_000;
const PORTS = 2_000;

/** The time limit for the service to start listening. */
const START_MS = 30_000;

/** The number of recent idempotency keys whose responses are retained. */
const MAX_KEYS = 10_000;

/** @type {Map<string, Known>} */
const answers = new Map();

function readArguments() {
  // The node appends its address to the arguments.
  const words = process.argv.slice(2).filter((word) => !/^-paxos_(addr|port)=/.test(word));
  const state_path = words[0] === '--state' ? words.splice(0, 2)[1] : undefined;
  const [file, ...args] = words;
  if (file !== undefined && state_path !== '') return { state_path, file, args };
  process.stderr.write('Usage: adapter.js [--state PATH] COMMAND…\n');
  return process.exit(2);
}

/**
 * Returns a free port. The adapter keeps the UDP port of the same number, so that another adapter on this
 * machine cannot choose it while the service is starting.
 */
async function reservePort() {
  const offset = Math.floor(Math.random() * PORTS);
  for (let i = 0; i < PORTS; i++) {
    const port = FIRST_PORT + ((offset + i) % PORTS);
    const reservation = createSocket('udp4').unref();
    try {
      await once(reservation.bind(port, HOST), 'listening');
      const probe = createServer().listen(port, HOST);
      await once(probe, 'listening');
      await once(probe.close(), 'close');
      return port;
    } catch {
      reservation.close();
    }
  }
  throw new Error(
    `cannot start the service: no port from ${FIRST_PORT} to ${FIRST_PORT + PORTS - 1} is free`,
  );
}

/** Starts the service and resolves with its port once it is listening. */
async function start() {
  const port = await reservePort();
  const service = spawn(file, args, { stdio: 'inherit', env: { ...process.env, PORT: String(port) } });
  /** @param {string} how */
  const leave = (how) => {
    process.stderr.write(`the service ${how}; exiting so that the node restarts it and replays the log\n`);
    process.exit(1);
  };
  service.on('error', (error) => leave(`cannot be started (${error.message})`));
  service.on('exit', (code, signal) => leave(`exited with ${code ?? signal}`));
  process.on('exit', () => service.kill());
  for (let waited_ms = 0; waited_ms < START_MS; waited_ms += 20) {
    const socket = connect(port, HOST);
    const listens = await once(socket, 'connect').then(
      () => true,
      () => false,
    );
    socket.destroy();
    if (listens) return port;
    await sleep(20);
  }
  return leave(`is not listening at $PORT`);
}

/**
 * Sends one request to the service. Rejects if the service fails, which leaves its state unknown.
 *
 * @param {Request} request
 * @returns {Promise<import('./message.js').Answer>}
 */
function send({ method, path, headers = {}, ...body }) {
  return new Promise((resolve, reject) => {
    const bytes = unpack(body);
    const length = bytes.length > 0 || !READING.includes(method) ? { 'content-length': bytes.length } : {};
    ask({ host: HOST, port, agent, method, path, headers: { ...forwarded(headers), ...length } })
      .on('error', (cause) => reject(new Error('the service did not respond', { cause })))
      .on('response', (answer) => {
        const kept = Object.entries(answer.headers).filter(([name]) => ANSWERED.includes(name));
        const { statusCode: status = 0 } = answer;
        readAll(answer).then(
          (all) => resolve({ status, headers: Object.fromEntries(kept), ...pack(all) }),
          reject,
        );
      })
      .end(bytes);
  });
}

/**
 * Parses a value, which can be any text. An invalid request is rejected with the same error on every node.
 *
 * @param {string} value
 * @param {readonly string[]} methods
 * @returns {Request}
 */
function parse(value, methods) {
  /** @type {Partial<Request> | null} */
  let given = null;
  try {
    given = /** @type {Partial<Request>} */ (JSON.parse(value));
  } catch {
    // Rejected below, because it has no method.
  }
  const { method = '', path, ...more } = given ?? {};
  if (methods.includes(method) && typeof path === 'string' && path.startsWith('/')) {
    if (more.body !== undefined && typeof more.body !== 'string') throw new AppError('body is a text');
    return { method, path, ...more };
  }
  throw new AppError(`say {"method":"${methods[0]}","path":"/…"}; there are ${methods.join(', ')}`);
}

/** @param {Request} request */
async function answer(request) {
  try {
    return JSON.stringify(await send(request));
  } catch (error) {
    // A TypeError means that Node.js rejected the request before sending it. The service is unaffected.
    throw error instanceof TypeError ? new AppError(error.message) : error;
  }
}

/** @param {string} value */
async function handle(value) {
  const request = parse(value, METHODS);
  const key = request.headers?.['idempotency-key'];
  if (typeof key !== 'string') return answer(request);
  const sign = createHash('sha256').update(`${request.method} ${request.path} ${request.body}`).digest('hex');
  const known = answers.get(key) ?? { sign, answer: await answer(request) };
  if (known.sign !== sign) throw new AppError("this idempotency-key was another request's");
  answers.set(key, known);
  const [oldest = key] = answers.keys();
  if (answers.size > MAX_KEYS) answers.delete(oldest);
  return known.answer;
}

/** @param {string} path */
async function save(path) {
  const { status, ...state } = await send({ method: 'GET', path: state_path });
  if (status !== 200) throw new Error(`GET ${state_path} returned status ${status}`);
  writeFileSync(path, JSON.stringify({ answers: [...answers], state }));
}

/** @param {string} path */
async function load(path) {
  const saved = /** @type {Saved} */ (JSON.parse(readFileSync(path, 'utf8')));
  const { status } = await send({ method: 'PUT', path: state_path, ...saved.state });
  if (status >= 300) throw new Error(`PUT ${state_path} returned status ${status}`);
  answers.clear();
  for (const [key, known] of saved.answers) answers.set(key, known);
}

const { state_path = '', file, args } = readArguments();
const port = await start();
await runApp(handle, {
  read: (value) => answer(parse(value, READING)),
  ...(state_path !== '' && { state: { save, load } }),
});
