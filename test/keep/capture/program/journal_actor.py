"""A scripted actor for journal-scenarios.ts. It changes only the ballast, which the scenarios compare byte for byte."""
import _sqlite3
import ctypes
import fcntl
import mmap
import os
import sqlite3
import struct
from pathlib import Path

import linux
from sqlite_actor import SqliteActor

PAGE = 4096
TESTCTRL_PENDING_BYTE = 11
RESERVED_BYTES, CHANGE_COUNTER, CELL_CONTENT_START = 20, 24, 105


class JournalActor(SqliteActor):
    def set_up(self):
        self.gate_system_calls()
        os.mkdir(self.home)
        self.row = 0
        self.mapping = None

    def sql(self, *statements):
        for statement in statements:
            self.connection().execute(statement).fetchall()

    def update(self, count=1):
        """Changes the next rows, each of which has its own page, so that no later update repairs a missed one."""
        self.sql(f'update ballast set body = randomblob(length(body)) where id > {self.row} and id <= {self.row + count}')
        self.row = (self.row + count) % 250

    def begin(self, count=1):
        self.sql('begin')
        self.update(count)

    def insert(self, pages):
        self.sql(f'insert into ballast(body) values (randomblob({pages * PAGE}))')

    def abandon(self, body):
        """Runs `body` in a process that exits without closing the database."""
        self.close_all()
        os.waitpid(self.fork(body), 0)
        # This lets the capture hold the journal, as if it had opened it before the exit. The next close ends the lock.
        fcntl.lockf(os.open(self.path, os.O_RDONLY), fcntl.LOCK_SH)

    def overwrite(self, data=None, offset=280 * PAGE + 2000, stays_open=False):
        """Writes without SQLite, by default within a row that `update` never changes."""
        fd = os.open(self.path, os.O_WRONLY)
        os.pwrite(fd, data or os.urandom(8), offset)
        if not stays_open:
            os.close(fd)

    def overwrite_with_open_wal(self):
        """Closes the two files in the same order as SQLite."""
        with open(self.path, 'r+b') as database, open(f'{self.path}-wal', 'r+b'):
            os.pwrite(database.fileno(), os.urandom(8), 280 * PAGE + 2000)

    def open_exclusively(self):
        """Such a connection recovers a WAL without using the wal-index file."""
        self.exclusive = sqlite3.connect(self.path)
        self.exclusive.executescript('pragma locking_mode=exclusive; select count(*) from ballast')

    def write_with_aio(self):
        context = linux.AioContext()
        with open(self.path, 'r+b') as file:
            context.write(file.fileno(), ctypes.create_string_buffer(os.urandom(8)), 280 * PAGE + 2000)
        context.close()

    def back_up(self, suffix):
        self.backup = {path: Path(path).read_bytes() for path in (self.path, self.path + suffix)}

    def restore_journal(self):
        """Begins a restore that has both files open at once."""
        path, data = self.backup.popitem()
        self.restored_fd = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(self.restored_fd, data)

    def restore_database(self):
        with open(self.path, 'wb', buffering=0) as file:
            file.write(self.backup[self.path])
            os.close(self.restored_fd)

    def lengthen(self):
        """Makes the file longer than the database, as an interrupted shrink does."""
        self.overwrite(os.urandom(20 * PAGE), os.path.getsize(self.path))

    def store(self, commits=0, reads_first=False):
        """Changes a row through a mapping, like SQLite with SQLITE_MMAP_READWRITE."""
        if self.mapping is None:
            with open(self.path, 'r+b') as file:
                self.mapping = mmap.mmap(file.fileno(), 0)
        if reads_first:
            # On tmpfs, a store to a page that was read causes no fault, and so sets no timestamp.
            self.mapping.read()
        self.mapping[280 * PAGE + 2000:280 * PAGE + 2008] = os.urandom(8)
        self.mapping[CHANGE_COUNTER + 3] += commits

    def unmap(self):
        self.mapping.close()
        self.mapping = None

    def overflow_queue(self):
        """Alternates between two files, because inotify merges equal events."""
        with open('/proc/sys/fs/inotify/max_queued_events') as limit:
            count = int(limit.read())
        files = [os.open(f'{self.home}/{name}', os.O_WRONLY | os.O_CREAT) for name in 'ab']
        for index in range(count):
            os.pwrite(files[index % 2], b'x', 0)

    def reserve_bytes(self):
        """Creates an empty database with reserved bytes, as an extension for encryption does."""
        self.sql('pragma user_version=1')
        self.close_all()
        self.overwrite(bytes([32]), RESERVED_BYTES)
        self.overwrite((PAGE - 32).to_bytes(2, 'big'), CELL_CONTENT_START)

    def move_lock_byte(self, offset):
        """No other SQLite can read such a database, so it gets a name that the oracle does not open."""
        ctypes.CDLL(getattr(_sqlite3, '__file__', None)).sqlite3_test_control(TESTCTRL_PENDING_BYTE, offset)
        self.path = f'{self.home}/other.db'

    def lock_usual_range(self):
        """SQLite's locks move with the lock byte, and the capture looks for them only at 1 GiB."""
        lock = struct.pack('4q', fcntl.F_RDLCK, 2 ** 30, 0, 0)
        fcntl.fcntl(os.open(self.path, os.O_RDONLY), fcntl.F_OFD_SETLK, lock)
