"""An actor that changes ordinary files. Each `do_` method is one kind of change in `FILE_KINDS` of plan.ts."""
import ctypes
import fcntl
import mmap
import os
import struct
from contextlib import contextmanager

import linux
from actor import Actor, optional
from linux import PAGE

KIB, MIB = 2 ** 10, 2 ** 20
MAX_WRITE_BYTES = 3 * PAGE
MAX_FILE_BYTES = 6 * MIB
MAX_FLOOD_EVENTS = 200_000


class Entry:
    """A file or directory with its main name. `fd`, `append_fd` and `mapping` outlast an operation."""

    def __init__(self, number, parent, name):
        self.id, self.parent, self.name = number, parent, name
        self.size = 0
        self.fd = self.append_fd = self.mapping = None

    @property
    def path(self):
        return self.name if self.parent is None else f'{self.parent.path}/{self.name}'


class Mapping:
    def __init__(self, file, address, length):
        self.file, self.address, self.length = file, address, length


class FileActor(Actor):
    def __init__(self, number, plan, scratch):
        super().__init__(number, plan, scratch)
        self.count = 0
        self.root = Entry(0, None, self.home)
        self.directories, self.files, self.extras = [self.root], [], []
        self.aligned = linux.AlignedBuffer(MAX_WRITE_BYTES)
        self.aio = self.ring = self.noise = None
        os.makedirs(self.outside)

    def set_up(self):
        self.make_home()
        self.directories.append(self.mkdir(self.root))
        self.directories.append(self.mkdir(self.directories[-1]))
        for size in self.plan['sizes']:
            self.files.append(self.create(size, self.random.choice(self.directories)))

    def close_all(self):
        for file in self.files:
            self.close(file)

    def finish_operation(self):
        for file in self.files:
            if file.size > MAX_FILE_BYTES:
                self.truncate(file, MAX_FILE_BYTES // 4, file.path)
        if self.chance(self.plan['read_rate']):
            self.close_fd(self.open(self.pick().path, os.O_RDONLY))
        if self.chance(self.plan['close_rate']):
            self.close(self.pick())
        self.gate()

    # Single steps, which scenarios use too.

    def next_id(self):
        self.count += 1
        return self.count

    def new_entry(self, parent):
        number = self.next_id()
        return Entry(number, parent or self.root, f'n{number}')

    def make_home(self):
        with self.step('create', id=0, path=self.home, kind='directory', mode=0o755):
            os.mkdir(self.home, 0o755)

    def mkdir(self, parent=None):
        entry = self.new_entry(parent)
        with self.step('create', id=entry.id, path=entry.path, kind='directory', mode=0o755):
            os.mkdir(entry.path, 0o755)
        return entry

    def create(self, size=0, parent=None):
        file = self.new_entry(parent)
        with self.step('create', id=file.id, path=file.path, kind='file', mode=0o644):
            file.fd = os.open(file.path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o644)
        if size > 0:
            self.write(file, 0, size)
        return file

    def open(self, path, flags=os.O_RDWR):
        self.gate()
        return os.open(path, flags)

    def close_fd(self, fd):
        self.gate()
        os.close(fd)

    @contextmanager
    def opened(self, path, flags=os.O_RDWR):
        with optional():
            fd = self.open(path, flags)
        try:
            yield fd
        finally:
            self.close_fd(fd)

    def fd_of(self, file):
        if file.fd is None:
            file.fd = self.open(file.path)
        return file.fd

    def close(self, file):
        for fd in (file.fd, file.append_fd):
            if fd is not None:
                self.close_fd(fd)
        file.fd = file.append_fd = None

    def new_data(self, length):
        """Returns a pattern and its repetition. The pattern's length is prime, so that misplaced blocks differ."""
        pattern = f'{self.random.getrandbits(24):06x}|'
        return pattern, (pattern.encode() * (length // 7 + 1))[:length]

    def write_with(self, file, offset, length, call):
        """`call` must write the bytes that it is given at `offset`, and return their number."""
        pattern, data = self.new_data(length)
        with self.step('write', id=file.id, offset=offset, length=length, pattern=pattern):
            written = call(data)
            assert written == length, f'short write: {written} of {length} bytes'
        file.size = max(file.size, offset + length)

    def write(self, file, offset, length, fd=None):
        fd = self.fd_of(file) if fd is None else fd
        self.write_with(file, offset, length, lambda data: os.pwrite(fd, data, offset))

    def extend(self, file, length):
        """Writes at the end without O_APPEND, and leaves the descriptor's position there."""
        fd = self.fd_of(file)
        self.write_with(file, os.lseek(fd, 0, os.SEEK_END), length, lambda data: os.write(fd, data))

    def append(self, file, length):
        if file.append_fd is None:
            self.close(file)
            file.append_fd = self.open(file.path, os.O_WRONLY | os.O_APPEND)
        self.write_with(file, file.size, length, lambda data: os.write(file.append_fd, data))

    def truncate(self, file, size, target):
        with self.step('resize', id=file.id, size=size):
            os.truncate(target, size)
        file.size = size

    def link(self, source, target):
        with self.step('link', source=source, target=target):
            os.link(source, target)

    def unlink(self, path):
        with self.step('remove', path=path):
            os.unlink(path)

    def rename(self, source, target):
        with self.step('rename', source=source, target=target):
            os.rename(source, target)

    def move(self, entry, parent, name):
        self.rename(entry.path, f'{parent.path}/{name}')
        entry.parent, entry.name = parent, name

    def remove(self, file):
        self.unlink(file.path)
        self.release(file)

    def release(self, file):
        self.close(file)
        self.unmap(file)

    def map(self, file, protection=linux.READ_WRITE):
        """Returns the file's shared mapping. A new one is the only reference to its open file."""
        if file.mapping is None:
            self.ensure_size(file, 2 * PAGE)
            with self.opened(file.path) as fd:
                self.gate()
                file.mapping = Mapping(file, linux.map_memory(None, file.size, protection, mmap.MAP_SHARED, fd, 0), file.size)
        return file.mapping

    def unmap(self, file):
        if file.mapping is not None:
            self.gate()
            linux.munmap(file.mapping.address, file.mapping.length)
            file.mapping = None

    def protect(self, file, protection):
        self.gate()
        linux.mprotect(file.mapping.address, file.mapping.length, protection)

    def load(self, file):
        self.gate()
        ctypes.string_at(file.mapping.address, 1)

    def store(self, file, offset=None):
        """Prefers the first page, because only the first store to a page causes a fault."""
        mapping = self.map(file)
        self.ensure_size(file, PAGE)
        if offset is None:
            offset = self.random.randrange((PAGE if self.chance(0.8) else min(file.size, mapping.length)) - 16)
        self.write_with(file, offset, 16, lambda data: ctypes.memmove(mapping.address + offset, data, 16) and 16)

    def write_aio(self, file, offset, length, fd):
        with optional():
            self.aio = self.aio or linux.AioContext()
        self.write_with(file, offset, length, lambda data: self.aio.write(fd, self.aligned.holding(data), offset))

    def flood(self):
        """Overflows an inotify queue that is not being read. Two files alternate, because equal events are merged."""
        with open('/proc/sys/fs/inotify/max_queued_events') as setting:
            events = min(int(setting.read()), MAX_FLOOD_EVENTS)
        self.noise = self.noise or [self.create(), self.create()]
        self.gate()
        for _ in range(events // 2 + 1):
            for file in self.noise:
                os.fchmod(file.fd, 0o644)

    # Random choices.

    def pick(self):
        return self.random.choice(self.files)

    def some(self):
        return range(self.random.randint(1, 3))

    def length(self):
        return self.random.randint(1, self.random.choice((16, 300, MAX_WRITE_BYTES)))

    def span(self, file):
        return self.random.randint(0, file.size), self.length()

    def pages(self, file):
        return self.random.randint(0, file.size // PAGE) * PAGE, self.random.randint(1, 3) * PAGE

    def new_name(self):
        return f'n{self.next_id()}'

    def new_path(self):
        return f'{self.random.choice(self.directories).path}/{self.new_name()}'

    def ensure_size(self, file, size):
        if file.size < size:
            self.write(file, file.size, size - file.size)

    def retain(self, file, limit):
        """Keeps a new file until `limit` newer ones exist."""
        self.extras.append(file)
        if len(self.extras) > limit:
            self.remove(self.extras.pop(0))

    def replace(self, old, new):
        self.release(old)
        self.files[self.files.index(old)] = new

    # System calls that write.

    def do_pwrite(self):
        file = self.pick()
        self.write(file, *self.span(file))

    def do_write(self):
        file = self.pick()
        (offset, length), fd = self.span(file), self.fd_of(file)
        os.lseek(fd, offset, os.SEEK_SET)
        self.write_with(file, offset, length, lambda data: os.write(fd, data))

    def do_writev(self):
        file = self.pick()
        (offset, length), fd = self.span(file), self.fd_of(file)
        os.lseek(fd, offset, os.SEEK_SET)
        self.write_with(file, offset, length, lambda data: os.writev(fd, [data[:5], data[5:]]))

    def do_append(self):
        self.append(self.pick(), self.length())

    def do_append_and_rewrite(self):
        """Changes old bytes of a file whose only writable descriptor has O_APPEND before and afterwards."""
        file = self.pick()
        self.append(file, self.length())
        fd, size, means = file.append_fd, file.size, self.random.choice(('none', 'none', 'truncate', 'flags', 'noappend'))
        offset, length = self.span(file)
        if means == 'truncate':
            self.truncate(file, offset, fd)
            self.append(file, size - offset + length)
        elif means == 'flags':
            fcntl.fcntl(fd, fcntl.F_SETFL, 0)
            self.write(file, offset, length, fd)
            fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
        elif means == 'noappend' and self.has_noappend():
            self.write_with(file, offset, length, lambda data: os.pwritev(fd, [data], offset, linux.RWF_NOAPPEND))
        self.append(file, self.length())

    def has_noappend(self):
        """Overlayfs accepts RWF_NOAPPEND, but appends."""
        with open(f'{self.outside}/probe', 'ab', buffering=0) as probe, optional():
            probe.write(b'.')
            size = probe.tell()
            os.pwritev(probe.fileno(), [b'.'], 0, linux.RWF_NOAPPEND)
            return os.fstat(probe.fileno()).st_size == size

    def do_truncate_and_regrow(self):
        file = self.pick()
        size = file.size
        if self.chance(0.3):
            with self.step('resize', id=file.id, size=0):
                os.close(os.open(file.path, os.O_WRONLY | os.O_TRUNC))
            file.size = 0
        else:
            self.truncate(file, self.random.randint(0, size), self.fd_of(file) if self.chance(0.5) else file.path)
        size += self.random.choice((0, self.length()))
        if self.chance(0.5):
            self.truncate(file, size, file.path)
        else:
            self.ensure_size(file, size)

    def do_overwrite_while_growing(self):
        """As PostgreSQL, which extends a table through one descriptor and fills old pages through another."""
        file = self.pick()
        self.extend(file, 2 * PAGE)
        if self.chance(0.15):
            with self.opened(file.path) as fd:
                self.write(file, self.random.randrange(file.size // 2), 16, fd)

    def do_upload(self):
        file = self.create()
        for _ in range(self.random.randint(3, 10)):
            self.extend(file, self.random.randint(100 * KIB, 600 * KIB))
            if self.chance(0.2):
                self.write(file, self.random.randrange(file.size // 2), 16)
        self.close(file)
        self.move(file, self.random.choice(self.directories), self.new_name())
        self.retain(file, 1)

    def do_sparse(self):
        file = self.pick()
        if file.size > MAX_FILE_BYTES // 2:
            self.truncate(file, self.random.randrange(4 * PAGE), self.fd_of(file))
        elif self.chance(0.5):
            self.truncate(file, file.size + self.random.randrange(MIB), self.fd_of(file))
        else:
            self.write(file, self.random.randrange(file.size + MIB), self.length())

    def allocate(self, file, mode, op, offset, length):
        fd = self.fd_of(file)
        with self.step(op, id=file.id, offset=offset, length=length), optional():
            linux.fallocate(fd, mode, offset, length)

    def do_punch_hole(self):
        file = self.pick()
        self.write(file, *self.pages(file))
        offset, length = self.random.choice((self.span, self.pages))(file)
        if offset < file.size:
            self.allocate(file, linux.PUNCH_HOLE | linux.KEEP_SIZE, 'zero', offset, min(length, file.size - offset))

    def do_zero_range(self):
        file = self.pick()
        self.write(file, *self.pages(file))
        offset, length = self.span(file)
        mode, offset = (linux.ZERO_RANGE, offset) if self.chance(0.7) else (0, file.size)
        self.allocate(file, mode, 'zero', offset, length)
        file.size = max(file.size, offset + length)

    def do_collapse_range(self):
        file = self.pick()
        self.ensure_size(file, 4 * PAGE)
        offset = self.random.randrange(file.size // PAGE - 1) * PAGE
        mode, op, growth = self.random.choice(((linux.COLLAPSE_RANGE, 'collapse', -PAGE), (linux.INSERT_RANGE, 'insert', PAGE)))
        self.allocate(file, mode, op, offset, PAGE)
        file.size += growth

    def copy_into(self, choose_span, copy):
        """`copy` transfers bytes from the start of a file outside the directory."""
        file = self.pick()
        (offset, length), fd = choose_span(file), self.fd_of(file)

        def call(data):
            with open(f'{self.outside}/source', 'wb+', buffering=0) as source, optional():
                source.write(data)
                return copy(source.fileno(), fd, offset, length)
        self.write_with(file, offset, length, call)

    def do_copy_file_range(self):
        self.copy_into(self.span, lambda source, fd, offset, length: os.copy_file_range(source, fd, length, 0, offset))

    def do_sendfile(self):
        def copy(source, fd, offset, length):
            os.lseek(fd, offset, os.SEEK_SET)
            return os.sendfile(fd, source, 0, length)
        self.copy_into(self.span, copy)

    def do_splice(self):
        def copy(source, fd, offset, length):
            reader, writer = os.pipe()
            os.write(writer, os.pread(source, length, 0))
            written = linux.splice(reader, None, fd, ctypes.byref(ctypes.c_long(offset)), length, 0)
            os.close(reader)
            os.close(writer)
            return written
        self.copy_into(self.span, copy)

    def do_reflink(self):
        def copy(source, fd, offset, length):
            fcntl.ioctl(fd, linux.FICLONERANGE, struct.pack('qQQQ', source, 0, length, offset))
            return length
        self.copy_into(self.pages, copy)

    def do_direct(self):
        file = self.pick()
        with self.opened(file.path, os.O_RDWR | os.O_DIRECT) as fd:
            offset, length = self.pages(file)
            self.write_with(file, offset, length, lambda data: os.pwrite(fd, self.aligned.holding(data), offset))

    def do_aio(self):
        file = self.pick()
        if self.chance(0.5):
            self.write_aio(file, *self.span(file), self.fd_of(file))
        else:
            with self.opened(file.path, os.O_RDWR | os.O_DIRECT) as fd:
                for _ in self.some():
                    self.write_aio(file, *self.pages(file), fd)
        if self.chance(0.1):
            self.aio.close()
            self.aio = None

    def do_io_uring(self):
        with optional():
            ring = self.ring = self.ring or linux.IoUring()
        file = self.pick()
        flags = self.random.choice((0, ring.ASYNC))

        def write(fd, flags):
            for _ in self.some():
                offset, length = self.pages(file)
                self.write_with(file, offset, length, lambda data, at=offset: ring.write(fd, self.aligned.holding(data), at, flags))
        is_registered = self.chance(0.4)
        with self.opened(file.path, os.O_RDWR | self.random.choice((0, os.O_DIRECT))) as fd:
            if is_registered:
                ring.register(fd)
            else:
                write(fd, flags)
        if is_registered:
            write(0, flags | ring.FIXED_FILE)
            ring.unregister()

    # Shared mappings.

    def do_short_mapping(self):
        file = self.pick()
        for _ in self.some():
            self.store(file)
        self.unmap(file)

    def do_long_mapping(self):
        file = self.pick()
        self.store(file)
        if self.chance(0.1):
            linux.msync(file.mapping.address, file.mapping.length, linux.MS_SYNC)
        if self.chance(0.1):
            self.unmap(file)

    def do_read_then_store(self):
        """On tmpfs the read makes the page writable, so the store causes no fault."""
        file = self.pick()
        self.ensure_size(file, PAGE)
        self.map(file)
        self.load(file)
        self.store(file, 0)
        if self.chance(0.7):
            self.unmap(file)

    def do_mprotect(self):
        """A dirty page becomes writable again without a fault."""
        file = self.pick()
        self.map(file, self.random.choice((linux.READ, linux.READ_WRITE)))
        for _ in self.some():
            self.protect(file, linux.READ_WRITE)
            self.store(file)
            self.protect(file, linux.READ)
            self.finish_operation()
        self.protect(file, linux.READ_WRITE)
        if self.chance(0.5):
            self.unmap(file)

    def do_mremap(self):
        file = self.pick()
        self.store(file)
        mapping, length = file.mapping, max(file.size, PAGE)
        self.gate()
        mapping.address = linux.mremap(mapping.address, mapping.length, length, linux.MREMAP_MAYMOVE_FIXED, linux.map_anonymous(length))
        mapping.length = length
        self.store(file)

    def do_forked_mapping(self):
        """Only the child has the mapping while it stores."""
        file = self.pick()
        self.store(file)
        reader, writer = os.pipe()

        def child():
            os.read(reader, 1)
            for _ in range(self.random.randint(1, 6)):
                self.store(file)
                if not self.is_stepped and self.chance(self.plan['response_rate']):
                    self.wait('response')
        pid = self.fork(child)
        self.release(file)
        os.write(writer, b'.')
        os.waitpid(pid, 0)
        os.close(reader)
        os.close(writer)

    # Names and attributes.

    def do_create_and_delete(self):
        file = self.create(self.length(), self.random.choice(self.directories))
        self.close(file)
        self.retain(file, 3)

    def do_rename(self):
        file = self.pick()
        self.move(file, self.random.choice(self.directories), self.new_name())
        if self.chance(0.5):
            self.write(file, *self.span(file))

    def do_replace(self):
        old, new = self.pick(), self.create(self.length())
        self.move(new, old.parent, old.name)
        self.replace(old, new)

    def do_exchange(self):
        a, b = self.random.sample(self.files, 2)
        with self.step('exchange', source=a.path, target=b.path), optional():
            linux.renameat2(linux.AT_FDCWD, a.path.encode(), linux.AT_FDCWD, b.path.encode(), linux.RENAME_EXCHANGE)
        a.parent, a.name, b.parent, b.name = b.parent, b.name, a.parent, a.name
        if self.chance(0.5):
            self.write(a, *self.span(a))

    def do_tmpfile(self):
        """The events of a linked O_TMPFILE keep the name that it had when it was opened."""
        old, new = self.pick(), self.new_entry(self.random.choice(self.directories))
        anonymous = f'{self.outside}/anonymous'
        with self.step('create', id=new.id, path=anonymous, kind='file', mode=0o644), optional():
            new.fd = os.open(self.random.choice((new.parent.path, self.outside)), os.O_RDWR | os.O_TMPFILE, 0o644)
        self.write(new, 0, self.length())
        with self.step('rename', source=anonymous, target=new.path):
            linux.linkat(linux.AT_FDCWD, f'/proc/self/fd/{new.fd}'.encode(), linux.AT_FDCWD, new.path.encode(), linux.AT_SYMLINK_FOLLOW)
        self.unlink(old.path)
        self.replace(old, new)
        for _ in self.some():
            self.write(new, *self.span(new))

    def do_ancestor_renamed(self):
        directory = self.random.choice(self.directories[1:])
        parent, name = directory.parent, directory.name
        self.retain(self.create(self.length(), self.directories[-1]), 3)
        self.move(directory, parent, self.new_name())
        if self.chance(0.3):
            self.do_pwrite()
        self.move(directory, parent, name)

    def do_moved_out_and_back(self):
        entry = self.random.choice(self.files + self.directories[1:])
        parent, name = entry.parent, entry.name
        self.move(entry, Entry(0, None, self.outside), name)
        self.do_pwrite()
        self.move(entry, parent, name)

    def do_directory_recreated(self):
        """The new directory and its file are likely to reuse the inode numbers."""
        directory = self.mkdir()
        for _ in range(2):
            self.remove(self.create(self.length(), directory))
            with self.step('remove', path=directory.path):
                os.rmdir(directory.path)
            with self.step('create', id=self.next_id(), path=directory.path, kind='directory', mode=0o755):
                os.mkdir(directory.path, 0o755)
        self.remove(self.create(self.length(), directory))
        with self.step('remove', path=directory.path):
            os.rmdir(directory.path)

    def do_link_and_unlink(self):
        """As a mail server delivers: the descriptor's name is gone, and the file has another."""
        file = self.pick()
        self.fd_of(file)
        old, file.parent, file.name = file.path, self.random.choice(self.directories), self.new_name()
        self.link(old, file.path)
        self.unlink(old)
        for _ in self.some():
            self.write(file, *self.span(file))

    def write_through_link(self, path):
        file = self.pick()
        self.link(file.path, path)
        is_unlinked_early = self.chance(0.5)
        with self.opened(path) as fd:
            if is_unlinked_early:
                self.unlink(path)
            for _ in self.some():
                self.write(file, *self.span(file), fd)
        if not is_unlinked_early:
            self.unlink(path)

    def do_transient_link(self):
        self.write_through_link(self.new_path())

    def do_outside_link(self):
        self.write_through_link(f'{self.outside}/{self.new_name()}')

    def do_symlink(self):
        link, target = self.new_entry(None), self.new_name()
        with self.step('create', id=link.id, path=link.path, kind='symlink', mode=0o777, target=target):
            os.symlink(target, link.path)
        self.move(link, self.root, 'current')

    def do_chmod(self):
        entry = self.random.choice(self.files + self.directories)
        mode = 0o700 | self.random.randrange(0o100)
        with self.step('chmod', id=entry.id, mode=mode):
            os.chmod(entry.path if entry.fd is None else entry.fd, mode)

    def do_utimes(self):
        """Often restores an earlier mtime after a write of the same size, as `cp -p` and rsync can."""
        file = self.pick()
        if file.size > 16 and self.chance(0.7):
            self.write(file, 0, 16)
        seconds = 1_000_000_000 + self.random.randrange(2)
        with self.step('utimes', id=file.id, mtime_ms=1000 * seconds):
            os.utime(file.path, (seconds, seconds))

    def do_overflow(self):
        if self.chance(0.3):
            self.flood()
        self.random.choice((self.do_pwrite, self.do_create_and_delete, self.do_rename))()
