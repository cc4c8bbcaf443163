import { expect } from 'chai';
import { callsIn, isFlushed } from '../../../tools/conform/agents/syscalls.js';

const OPENED = (flags: string): string =>
  `7 openat(AT_FDCWD</data>, "journal", O_WRONLY|O_CREAT|${flags}O_CLOEXEC, 0666) = 21</data/journal>`;
const RECEIVED = '7 recvmsg(19<UDP:[127.0.0.1:7001]>, {msg_iov=[{iov_base="{}", iov_len=2}]}, 0) = 2';
const SENT = '7 sendto(19<UDP:[127.0.0.1:7001]>, "{}", 2, 0, NULL, 0) = 2';
const WRITTEN = '8 write(21</data/journal>, "accepted", 8) = 8';
const RING = 'io_uring_setup(8, {flags=IORING_SETUP_SQPOLL, sq_entries=8}) = 5<anon_inode:[io_uring]>';

/**
 * Returns whether the trace has a flush between the received message and the reply, or undefined if that is
 * unknown.
 */
function detectsFlush(...lines: readonly string[]): boolean | undefined {
  const calls = callsIn([...lines, ''].join('\n'));
  const received = calls.find(({ text }) => text.startsWith('recvmsg'));
  const sent = calls.find(({ text }) => text.startsWith('sendto'));
  return isFlushed(calls, received!, sent!);
}

describe('flush detection in strace output', () => {
  const started = '8 fdatasync(21</data/journal> <unfinished ...>';
  const ended = '8 <... fdatasync resumed>)          = 0';

  for (const [name, expected, lines] of [
    ['a flush', true, [RECEIVED, WRITTEN, '8 fsync(21</data/journal>)           = 0', SENT]],
    ['a flush on two lines', true, [RECEIVED, started, '7 read(3<pipe:[1]>, "", 1) = 0', ended, SENT]],
    ['a write to a file opened with O_DSYNC', true, [OPENED('O_DSYNC|'), RECEIVED, WRITTEN, SENT]],
    ['a write to a file opened with O_SYNC', true, [OPENED('O_SYNC|'), RECEIVED, WRITTEN, SENT]],
    [
      'a write that flushes',
      true,
      [RECEIVED, '8 pwritev2(21</data/journal>, [], 1, 0, RWF_DSYNC) = 8', SENT],
    ],
    ['a write without a flush', false, [OPENED(''), RECEIVED, WRITTEN, SENT]],
    [
      'a flush that failed',
      false,
      [RECEIVED, '8 fsync(21</data/journal>) = -1 EIO (Input/output error)', SENT],
    ],
    ['a flush that started before the message arrived', false, [started, RECEIVED, ended, SENT]],
    ['a flush that completes after the reply', false, [RECEIVED, started, SENT, ended]],
    ['sync_file_range', false, [RECEIVED, '8 sync_file_range(21</data/journal>, 0, 0, 0x7) = 0', SENT]],
    ['msync with MS_SYNC', true, [RECEIVED, '8 msync(0x7f0000000000, 4096, MS_SYNC) = 0', SENT]],
    ['msync with MS_ASYNC', false, [RECEIVED, '8 msync(0x7f0000000000, 4096, MS_ASYNC) = 0', SENT]],
    [
      'io_uring',
      undefined,
      [RECEIVED, '8 io_uring_enter(5<anon_inode:[io_uring]>, 1, 1, 0, NULL, 8) = 1', SENT],
    ],
    ['io_uring with kernel polling', undefined, [`8 ${RING}`, RECEIVED, SENT]],
    [
      'io_uring before the message arrived',
      false,
      ['8 io_uring_enter(5, 1, 1, 0, NULL, 8) = 1', RECEIVED, SENT],
    ],
  ] as const) {
    const verdict = expected === undefined ? 'is inconclusive' : expected ? 'counts' : 'doesn’t count';
    it(`${name}: ${verdict}`, () => expect(detectsFlush(...lines)).to.equal(expected));
  }
});
