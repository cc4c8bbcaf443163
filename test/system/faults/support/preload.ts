/**
 * Injects faults into a node from a preloaded module, configured by environment variables:
 *
 * - `FAULT_THROW=PLACE:N` with `FAULT_ONCE=FILE`: throws at the Nth pass of PLACE, unless FILE records an earlier
 * throw. PLACE is `datagram` (before handling one), `send` (sending one), `answer` (responding to a client) or `timer`.
 * - `FAULT_CLOCK=MS`: the wall clock keeps jumping forward and back by MS.
 * - `FAULT_AHEAD=FILE`: the wall clock is ahead by the milliseconds in FILE, which is polled.
 * - `FAULT_MUTANTS=NAME,…`: enables these mutants (`tools/mutants`).
 * - `FAULT_STALL=MS`: each SIGUSR2 blocks the event loop for MS.
 * - `FAULT_SEND_BUFFER=BYTES`: simulates this value of `net.core.wmem_max`.
 */
import { Socket as UdpSocket } from 'node:dgram';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { enableMutants, type Mutant } from '../../../../tools/mutants/switches.js';

/** Applications inherit the environment but must not be affected. */
const is_node = process.argv[1]?.endsWith('paxosd.js') === true;

type Place = 'datagram' | 'send' | 'answer' | 'timer';

function throwAt(place: Place, passage: number, once: string): void {
  let passages = 0;
  const pass = (): void => {
    if (++passages !== passage || existsSync(once)) return;
    writeFileSync(once, '');
    throw new Error(`thrown on purpose at ${place} ${passage}`);
  };
  if (place === 'timer') {
    const set = globalThis.setTimeout;
    const patched = (callback: () => void, ms?: number): NodeJS.Timeout =>
      set(() => {
        pass();
        callback();
      }, ms);
    globalThis.setTimeout = Object.assign(patched, set);
    return;
  }
  const [owner, name] = {
    datagram: [UdpSocket.prototype, 'emit'] as const,
    send: [UdpSocket.prototype, 'send'] as const,
    answer: [Socket.prototype, 'write'] as const,
  }[place];
  const methods = owner as unknown as Record<string, (...words: unknown[]) => unknown>;
  const original = methods[name];
  methods[name] = function (this: unknown, ...words: unknown[]): unknown {
    if (place !== 'datagram' || words[0] === 'message') pass();
    return original?.apply(this, words);
  };
}

const JUMP_EVERY_MS = 150;

function jump(by_ms: number): void {
  let shift_ms = by_ms;
  setInterval(() => (shift_ms = -shift_ms), JUMP_EVERY_MS).unref();
  shiftClock(() => shift_ms);
}

const READ_EVERY_MS = 50;

function follow(file: string): void {
  const read = (): number => Number(readFileSync(file, 'utf8'));
  let ahead_ms = read();
  setInterval(() => (ahead_ms = read()), READ_EVERY_MS).unref();
  shiftClock(() => ahead_ms);
}

function shiftClock(by_ms: () => number): void {
  const RealDate = Date;
  const now = (): number => RealDate.now() + by_ms();
  globalThis.Date = new Proxy(RealDate, {
    construct: (target, words) => Reflect.construct(target, words.length === 0 ? [now()] : words) as object,
    apply: () => new RealDate(now()).toString(),
    get: (target, name) => (name === 'now' ? now : (Reflect.get(target, name) as unknown)),
  });
}

function stall(for_ms: number): void {
  process.on('SIGUSR2', () => {
    const end_ms = performance.now() + for_ms;
    while (performance.now() < end_ms);
  });
}

function limitSendBuffers(max_bytes: number): void {
  const methods = UdpSocket.prototype;
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its object
  const set = methods.setSendBufferSize;
  methods.setSendBufferSize = function (this: UdpSocket, bytes: number): void {
    set.call(this, Math.min(bytes, max_bytes));
  };
}

if (is_node) {
  const { FAULT_THROW, FAULT_ONCE, FAULT_CLOCK, FAULT_AHEAD, FAULT_STALL, FAULT_MUTANTS, FAULT_SEND_BUFFER } =
    process.env;
  enableMutants((FAULT_MUTANTS?.split(',') ?? []) as Mutant[]);
  const [place, passage] = FAULT_THROW?.split(':') ?? [];
  if (place !== undefined && FAULT_ONCE !== undefined) throwAt(place as Place, Number(passage), FAULT_ONCE);
  if (FAULT_CLOCK !== undefined) jump(Number(FAULT_CLOCK));
  if (FAULT_AHEAD !== undefined) follow(FAULT_AHEAD);
  if (FAULT_STALL !== undefined) stall(Number(FAULT_STALL));
  if (FAULT_SEND_BUFFER !== undefined) limitSendBuffers(Number(FAULT_SEND_BUFFER));
}
