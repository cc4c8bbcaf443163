"""The system calls that Python lacks. Its own `mmap` is unsuitable, because it duplicates the descriptor."""
import ctypes
import errno
import mmap
import os
import platform
import signal
import struct
from ctypes import c_char_p, c_int, c_long, c_size_t, c_uint, c_void_p

PAGE = 4096
READ, READ_WRITE = mmap.PROT_READ, mmap.PROT_READ | mmap.PROT_WRITE
KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE, INSERT_RANGE = 0x1, 0x2, 0x8, 0x10, 0x20
FICLONERANGE, RWF_NOAPPEND = 0x4020940D, 0x20
AT_FDCWD, AT_SYMLINK_FOLLOW, RENAME_EXCHANGE = -100, 0x400, 2
MAP_FIXED, MREMAP_MAYMOVE_FIXED, MS_SYNC, PR_SET_PDEATHSIG = 0x10, 3, 4, 1
IO_SETUP, IO_DESTROY, IO_SUBMIT, IO_GETEVENTS = (206, 207, 209, 208) if platform.machine() == 'x86_64' else (0, 1, 2, 4)
IO_URING_SETUP, IO_URING_ENTER, IO_URING_REGISTER = 425, 426, 427

libc = ctypes.CDLL(None, use_errno=True)


def bind(name, *argument_types):
    """Returns a function of the C library that raises OSError, and retries after SIGSTOP and SIGCONT."""
    def call(*arguments):
        if not hasattr(libc, name):
            raise OSError(errno.ENOSYS, name)
        function = getattr(libc, name)
        function.argtypes = argument_types
        function.restype = c_long if name in ('mmap', 'mremap', 'syscall') else c_int
        while True:
            result = function(*arguments)
            if result != -1:
                return result
            code = ctypes.get_errno()
            if code != errno.EINTR:
                raise OSError(code, f'{name}: {os.strerror(code)}')
    return call


map_memory = bind('mmap', c_void_p, c_size_t, c_int, c_int, c_int, c_long)
munmap = bind('munmap', c_void_p, c_size_t)
mprotect = bind('mprotect', c_void_p, c_size_t, c_int)
mremap = bind('mremap', c_void_p, c_size_t, c_size_t, c_int, c_void_p)
msync = bind('msync', c_void_p, c_size_t, c_int)
fallocate = bind('fallocate', c_int, c_int, c_long, c_long)
renameat2 = bind('renameat2', c_int, c_char_p, c_int, c_char_p, c_uint)
linkat = bind('linkat', c_int, c_char_p, c_int, c_char_p, c_int)
splice = bind('splice', c_int, c_void_p, c_int, c_void_p, c_size_t, c_uint)
prctl = bind('prctl', c_int, c_long)
raw_syscall = bind('syscall', *[c_long] * 7)


def syscall(*arguments):
    return raw_syscall(*arguments, *[0] * (7 - len(arguments)))


def exit_with_parent():
    prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def map_anonymous(length):
    return map_memory(None, length, READ_WRITE, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1, 0)


class AlignedBuffer:
    """Page-aligned memory for O_DIRECT."""

    def __init__(self, capacity):
        self.address = map_anonymous(capacity)

    def holding(self, data):
        ctypes.memmove(self.address, data, len(data))
        return (ctypes.c_char * len(data)).from_address(self.address)


class AioContext:
    def __init__(self):
        context = ctypes.c_ulong(0)
        syscall(IO_SETUP, 1, ctypes.addressof(context))
        self.id = context.value

    def write(self, fd, buffer, offset):
        request = ctypes.create_string_buffer(
            struct.pack('QIIHhIQQqQII', 0, 0, 0, 1, 0, fd, ctypes.addressof(buffer), len(buffer), offset, 0, 0, 0))
        requests, event = c_void_p(ctypes.addressof(request)), ctypes.create_string_buffer(32)
        syscall(IO_SUBMIT, self.id, 1, ctypes.addressof(requests))
        while syscall(IO_GETEVENTS, self.id, 1, 1, ctypes.addressof(event)) == 0:
            pass
        return checked(struct.unpack_from('q', event, 16)[0])

    def close(self):
        syscall(IO_DESTROY, self.id)


class IoUring:
    """A ring with one entry, and so with one request at a time."""

    OP_WRITE, FIXED_FILE, ASYNC, GETEVENTS, REGISTER_FILES, UNREGISTER_FILES = 23, 0x1, 0x10, 1, 2, 3
    SQES_OFFSET = 0x10000000

    def __init__(self):
        parameters = ctypes.create_string_buffer(120)
        self.fd = syscall(IO_URING_SETUP, 1, ctypes.addressof(parameters))
        self.ring = map_memory(None, PAGE, READ_WRITE, mmap.MAP_SHARED, self.fd, 0)
        self.entry = map_memory(None, 64, READ_WRITE, mmap.MAP_SHARED, self.fd, self.SQES_OFFSET)
        self.sq_head, self.sq_tail, self.cq_head, self.cq_tail, self.cq_mask, self.cqes = (
            c_uint.from_address(self.ring + struct.unpack_from('I', parameters, at)[0]) for at in (40, 44, 80, 84, 88, 100))

    def register(self, fd):
        fds = c_int(fd)
        syscall(IO_URING_REGISTER, self.fd, self.REGISTER_FILES, ctypes.addressof(fds), 1)

    def unregister(self):
        syscall(IO_URING_REGISTER, self.fd, self.UNREGISTER_FILES)

    def write(self, fd, buffer, offset, flags):
        entry = struct.pack('BBHiQQI', self.OP_WRITE, flags, 0, fd, offset, ctypes.addressof(buffer), len(buffer))
        ctypes.memmove(self.entry, entry.ljust(64, b'\0'), 64)
        self.sq_tail.value += 1
        while self.cq_head.value == self.cq_tail.value:
            syscall(IO_URING_ENTER, self.fd, self.sq_tail.value - self.sq_head.value, 1, self.GETEVENTS)
        completion = ctypes.addressof(self.cqes) + 16 * (self.cq_head.value & self.cq_mask.value)
        result = c_int.from_address(completion + 8).value
        self.cq_head.value += 1
        return checked(result)


def checked(result):
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result
