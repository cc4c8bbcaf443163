import { expect } from 'chai';
import { callsIn, isFlushed } from '../../tools/conform/agents/syscalls.js';

const OPENED = (flags: string): string =>
  `7 openat(AT_FDCWD</data>, "journal", O_WRONLY|O_CREAT|${flags}O_CLOEXEC, 0666) = 21</data/journal>`;
const CAME = '7 recvmsg(19<UDP:[127.0.0.1:7001]>, {msg_iov=[{iov_base="{}", iov_len=2}]}, 0) = 2';
const LEFT = '7 sendto(19<UDP:[127.0.0.1:7001]>, "{}", 2, 0, NULL, 0) = 2';
const WRITTEN = '8 write(21</data/journal>, "accepted", 8) = 8';
const RING = 'io_uring_setup(8, {flags=IORING_SETUP_SQPOLL, sq_entries=8}) = 5<anon_inode:[io_uring]>';

/** What is told of these lines, of which the first that receives and the last are the message and its answer. */
function told(...lines: readonly string[]): boolean | undefined {
  const calls = callsIn([...lines, ''].join('\n'));
  const came = calls.find(({ text }) => text.startsWith('recvmsg'));
  const left = calls.find(({ text }) => text.startsWith('sendto'));
  return isFlushed(calls, came!, left!);
}

describe('what strace shows of a flush', () => {
  const begun = '8 fdatasync(21</data/journal> <unfinished ...>';
  const ended = '8 <... fdatasync resumed>)          = 0';

  for (const [what, expected, lines] of [
    ['a flush', true, [CAME, WRITTEN, '8 fsync(21</data/journal>)           = 0', LEFT]],
    ['a flush on two lines', true, [CAME, begun, '7 read(3<pipe:[1]>, "", 1) = 0', ended, LEFT]],
    ['a write to a file opened with O_DSYNC', true, [OPENED('O_DSYNC|'), CAME, WRITTEN, LEFT]],
    ['a write to a file opened with O_SYNC', true, [OPENED('O_SYNC|'), CAME, WRITTEN, LEFT]],
    ['a write that flushes', true, [CAME, '8 pwritev2(21</data/journal>, [], 1, 0, RWF_DSYNC) = 8', LEFT]],
    ['a write alone', false, [OPENED(''), CAME, WRITTEN, LEFT]],
    ['a flush that failed', false, [CAME, '8 fsync(21</data/journal>) = -1 EIO (Input/output error)', LEFT]],
    ['a flush that had begun before', false, [begun, CAME, ended, LEFT]],
    ['a flush that ends too late', false, [CAME, begun, LEFT, ended]],
    ['sync_file_range', false, [CAME, '8 sync_file_range(21</data/journal>, 0, 0, 0x7) = 0', LEFT]],
    ['msync that waits', true, [CAME, '8 msync(0x7f0000000000, 4096, MS_SYNC) = 0', LEFT]],
    ['msync that doesn’t', false, [CAME, '8 msync(0x7f0000000000, 4096, MS_ASYNC) = 0', LEFT]],
    ['io_uring', undefined, [CAME, '8 io_uring_enter(5<anon_inode:[io_uring]>, 1, 1, 0, NULL, 8) = 1', LEFT]],
    ['io_uring that needs no call', undefined, [`8 ${RING}`, CAME, LEFT]],
    ['io_uring at another time', false, ['8 io_uring_enter(5, 1, 1, 0, NULL, 8) = 1', CAME, LEFT]],
  ] as const) {
    const words = expected === undefined ? 'can’t be told' : expected ? 'counts' : 'doesn’t count';
    it(`${what}: ${words}`, () => expect(told(...lines)).to.equal(expected));
  }
});
