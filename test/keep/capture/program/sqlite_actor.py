"""An actor that uses SQLite. Each `do_` method is one kind of change in `SQLITE_KINDS` of plan.ts."""
import _sqlite3
import ctypes
import os
import sqlite3
import time
from contextlib import contextmanager, nullcontext, suppress
from ctypes import CFUNCTYPE, c_char_p, c_int, c_long, c_size_t, c_ssize_t, c_void_p

from actor import Actor, Unsupported
from database_digest import digest_of, read_rows, row_checksum

MAX_ROWS = 400
BUSY_TIMEOUT_MS = 60_000

# The offsets of xSetSystemCall and xGetSystemCall in sqlite3_vfs.
SET_SYSTEM_CALL, GET_SYSTEM_CALL = 144, 152
PWRITE = CFUNCTYPE(c_ssize_t, c_int, c_void_p, c_size_t, c_long)
GATED_CALLS = {
    b'pwrite': PWRITE,
    b'pwrite64': PWRITE,
    b'ftruncate': CFUNCTYPE(c_int, c_int, c_long),
    b'unlink': CFUNCTYPE(c_int, c_char_p),
}


class SqliteActor(Actor):
    """Needs a process of its own, because it forks and replaces SQLite's system calls."""

    def __init__(self, number, plan, scratch):
        super().__init__(number, plan, scratch)
        self.path = f'{self.home}/app.db'
        self.mode = plan['journal_mode']
        self.rows, self.last_id = {}, 0
        self.connections, self.reader, self.callbacks = [], None, []
        self.is_exclusive = self.has_checkpointer = False

    def set_up(self):
        if self.plan['pace'] in ('stepped', 'scripted'):
            self.gate_system_calls()
        os.mkdir(self.home)
        with self.maintenance():
            self.connection().executescript('create table t(id integer primary key, tag, body); create index by_tag on t(tag)')
        self.transact(self.plan['rows'], 3000)
        if self.plan.get('has_ballast'):
            with self.maintenance():
                self.add_ballast()

    def add_ballast(self):
        """Makes the database large enough for the journal tracker."""
        self.connection().executescript('''
            create table ballast(id integer primary key, body);
            with recursive n(i) as (select 1 union all select i + 1 from n where i < 300)
            insert into ballast select i, randomblob(3900) from n''')

    def gate_system_calls(self):
        """Puts a gate before each write of SQLite, so that a cut can see half a frame or half a checkpoint."""
        library = ctypes.CDLL(getattr(_sqlite3, '__file__', None))
        if not hasattr(library, 'sqlite3_vfs_find'):
            return
        library.sqlite3_vfs_find.restype = c_void_p
        vfs = library.sqlite3_vfs_find(None)
        get_call = CFUNCTYPE(c_void_p, c_void_p, c_char_p)(c_void_p.from_address(vfs + GET_SYSTEM_CALL).value)
        set_call = CFUNCTYPE(c_int, c_void_p, c_char_p, c_void_p)(c_void_p.from_address(vfs + SET_SYSTEM_CALL).value)
        for name, signature in GATED_CALLS.items():
            address = get_call(vfs, name)
            if address is not None:
                self.callbacks.append(signature(lambda *arguments, call=signature(address): self.gated(call, arguments)))  # noqa: B008
                set_call(vfs, name, ctypes.cast(self.callbacks[-1], c_void_p))

    def gated(self, call, arguments):
        self.gate()
        return call(*arguments)

    @property
    def is_atomic(self):
        """Without a journal on disk, the files are no valid database during a transaction."""
        return self.mode not in ('memory', 'off')

    def maintenance(self):
        """Encloses writes that change no row."""
        return nullcontext() if self.is_atomic else self.step('commit', digest=digest_of(self.rows), is_atomic=False)

    def connect(self):
        self.gate()
        connection = sqlite3.connect(self.path, isolation_level=None, timeout=BUSY_TIMEOUT_MS / 1000)
        locking = ['locking_mode=exclusive'] * self.is_exclusive
        creation = [f'page_size={self.plan["page_size"]}', f'auto_vacuum={self.plan["auto_vacuum"]}'] * (os.path.getsize(self.path) == 0)
        for pragma in [*locking, *self.plan['pragmas'], *creation, f'journal_mode={self.mode}']:
            connection.execute(f'pragma {pragma}').fetchall()
        return connection

    def connection(self):
        if not self.connections:
            self.connections.append(self.connect())
        return self.random.choice(self.connections)

    def close_all(self):
        self.end_read()
        while self.connections:
            self.gate()
            self.connections.pop().close()

    def end_read(self):
        if self.reader is not None:
            self.reader.close()
            self.reader = None

    def choose_changes(self, count, max_bytes):
        """Returns statements and the rows that result from them."""
        rows, statements = dict(self.rows), []
        for _ in range(count):
            if len(rows) > MAX_ROWS or (rows and count < 10 and self.chance(0.1)):
                key = self.random.choice(list(rows))
                del rows[key]
                statements.append(('delete from t where id = ?', (key,)))
                continue
            self.last_id += 1
            key = self.random.choice(list(rows)) if rows and self.chance(0.3) else self.last_id
            tag = self.random.getrandbits(32)
            body = tag.to_bytes(4, 'big') * self.random.randint(1, max_bytes // 4)
            rows[key] = row_checksum(key, body)
            statements.append(('replace into t values (?, ?, ?)', (key, tag, body)))
        return statements, rows

    def execute(self, connection, statements):
        connection.execute('begin immediate')
        for statement in statements:
            connection.execute(*statement)

    def transact(self, count, max_bytes=200):
        connection = self.connection()
        statements, self.rows = self.choose_changes(count, max_bytes)
        if self.is_atomic:
            self.execute(connection, statements)
        with self.step('commit', digest=digest_of(self.rows), is_atomic=self.is_atomic):
            if not self.is_atomic:
                self.execute(connection, statements)
            connection.execute('commit')

    def shrink(self):
        self.rows = dict(sorted(self.rows.items())[-5:])
        with self.step('commit', digest=digest_of(self.rows), is_atomic=self.is_atomic):
            self.connection().execute('delete from t where id < ?', (min(self.rows, default=0),))

    @contextmanager
    def small_cache(self):
        """Makes a transaction write pages before its commit."""
        self.connection()
        for connection in self.connections:
            connection.execute('pragma cache_size=5')
        yield
        for connection in self.connections:
            connection.execute('pragma cache_size=-2000')

    def checkpoint(self, mode):
        """Does not wait for the long reader, which belongs to the same thread."""
        connection = self.connection()
        connection.execute('pragma busy_timeout=0')
        connection.execute(f'pragma wal_checkpoint({mode})').fetchall()
        connection.execute(f'pragma busy_timeout={BUSY_TIMEOUT_MS}')

    def require(self, condition):
        if not condition:
            raise Unsupported

    def do_commit(self):
        self.transact(self.random.randint(1, 3))

    def do_burst(self):
        for _ in range(20):
            self.transact(1, 20)

    def do_spill(self):
        with self.small_cache():
            self.transact(self.random.randint(10, 40), 6000)

    def do_rollback(self):
        self.require(self.mode != 'off')
        with self.small_cache(), self.maintenance():
            connection = self.connection()
            self.execute(connection, self.choose_changes(self.random.randint(1, 30), 6000)[0])
            connection.execute('rollback')

    def do_vacuum(self):
        if self.chance(0.2):
            self.shrink()
        connection = self.connection()
        with self.maintenance():
            connection.execute('vacuum' if self.chance(0.3) else 'pragma incremental_vacuum').fetchall()

    def do_checkpoint(self):
        self.checkpoint(self.random.choice(('passive', 'full', 'restart', 'truncate')))

    def do_long_reader(self):
        self.require(self.mode == 'wal' and not self.is_exclusive)
        if self.reader is None:
            self.reader = self.connect()
            self.reader.execute('begin')
            self.reader.execute('select count(*) from t').fetchall()
        elif self.chance(0.1):
            self.end_read()

    def do_connections(self):
        self.require(not self.is_exclusive)
        if len(self.connections) < 3:
            self.connections.append(self.connect())
        else:
            self.connections.pop(0).close()

    def do_reconnect(self):
        self.close_all()

    def do_checkpointer(self):
        """Starts a process that checkpoints concurrently with the commits."""
        self.require(self.mode == 'wal' and not self.is_exclusive)

        def child():
            self.is_stepped = False
            while True:
                with suppress(sqlite3.OperationalError):
                    self.checkpoint('passive')
                time.sleep(self.random.choice((0.001, 0.01)))
        if not self.has_checkpointer:
            self.close_all()
            self.fork(child)
            self.has_checkpointer = True

    def do_switch_mode(self):
        self.require(self.is_atomic and not self.has_checkpointer)
        self.close_all()
        self.mode = self.random.choice(('wal', 'wal', 'delete', 'truncate', 'persist'))

    def crash(self, is_exclusive_afterwards):
        """A child commits and exits without closing the database, which leaves its -wal, -shm or a hot journal."""
        def child():
            self.is_exclusive = False
            self.do_commit()
            if self.is_atomic and self.chance(0.5):
                self.connection().execute('pragma cache_size=5')
                self.execute(self.connection(), self.choose_changes(20, 6000)[0])
        self.close_all()
        os.waitpid(self.fork(child), 0)
        self.is_exclusive = is_exclusive_afterwards
        self.rows = read_rows(self.connection())
        self.last_id = max([self.last_id, *self.rows])

    def do_crash(self):
        self.crash(False)

    def do_exclusive(self):
        """With locking_mode=exclusive the wal-index is in private memory, so the leftover -shm is stale."""
        self.require(not self.has_checkpointer)
        if not self.is_exclusive or self.chance(0.1):
            self.crash(True)
