"""The cases of test-driver.test.ts, and those of Python's connection."""

import signal
import sqlite3
import subprocess
import sys
import unittest
from contextlib import suppress

from paxosd_client import AppError, SqliteApp, TestDriver

START_MS = 1_000_000


def order(db, value, request):
    db.execute("insert into events values (?)", (f"order {value}",))
    request.later(value, request.time_ms + 100)
    request.call("pay", value, request.time_ms + 500)
    if value == "bad":
        raise AppError("no such product")
    if value == "bug":
        raise KeyError("a bug")
    return "ok"


def events(db, value, request):
    return db.execute("select group_concat(text) from events").fetchone()[0]


def record(db, value, request):
    event = f"{value} {request.outcome or 'due'}{request.answer} {request.time_ms - START_MS}"
    db.execute("insert into events values (?)", (event,))


MIGRATIONS = ["create table events (text)", lambda db: db.execute("insert into events values ('open')")]
ORDERS = SqliteApp(migrations=MIGRATIONS, handle=order, read=events, later=record)


class DriverTest(unittest.TestCase):
    def test_alarms_deadlines_and_outcomes(self):
        with TestDriver(ORDERS, time_ms=START_MS) as driver:
            self.assertEqual(driver.request("a"), "ok")
            driver.advance(50)
            driver.request("b")
            driver.request("c")
            self.assertEqual(driver.alarms[0], ("a", START_MS + 100))
            self.assertEqual(driver.calls[0], ("pay", "a", START_MS + 500))
            driver.finish(driver.calls[2], "refused", "!")
            driver.finish("pay")
            driver.advance(1000)
            self.assertEqual(driver.time_ms, START_MS + 1050)
            self.assertEqual(
                driver.read(""),
                "open,order a,order b,order c,c refused! 50,a done 50,a due 100,b due 150,c due 150,b unknown 550",
            )
            self.assertRaisesRegex(LookupError, "is not pending", driver.finish, "pay")

    def test_failures_are_undone(self):
        with TestDriver(ORDERS) as driver:
            self.assertEqual(driver.request("bad"), "error: no such product")
            self.assertRaisesRegex(KeyError, "a bug", driver.request, "bug")
            self.assertEqual([driver.read(""), driver.alarms, driver.calls], ["open", [], []])

    def test_application_without_a_database(self):
        fired = []

        def handle(value, request):
            request.later("alarm", None if value == "cancel" else request.time_ms + int(value))
            return value

        driver = TestDriver(handle, later=lambda value, request: fired.append(value))
        for value in ("10", "20", "cancel"):
            self.assertEqual(driver.read(value), value)
        driver.advance(100)
        self.assertEqual(fired, [])
        driver.request("-5")
        self.assertEqual(fired, ["alarm"])
        self.assertRaisesRegex(ValueError, "whole number", driver.advance, -1)


class ConnectionTest(unittest.TestCase):
    def test_with_block_is_a_savepoint(self):
        def handle(db, value, request):
            with db:
                db.executescript("insert into t values (1)")
            with self.assertRaises(sqlite3.IntegrityError), db:
                db.executemany("insert into t values (?)", [(2,), (1,)])
            self.assertRaisesRegex(sqlite3.Error, "cannot begin, commit or roll back", db.commit)
            self.assertRaisesRegex(sqlite3.Error, "cannot begin, commit or roll back", db.rollback)
            return str(db.cursor().execute("select id from t").fetchall())

        with TestDriver(SqliteApp(migrations=["create table t (id integer primary key)"], handle=handle)) as driver:
            self.assertEqual(driver.request(""), "[(1,)]")

    def test_interrupt_is_never_a_response(self):
        def handle(db, value, request):
            try:
                db.execute("with recursive n(i) as (select 1 union all select stop() from n) select count(*) from n")
            except sqlite3.Error:
                return "caught"

        app = SqliteApp(migrations=[], handle=handle, configure=lambda db: db.create_function("stop", 0, db.interrupt))
        with TestDriver(app) as driver:
            self.assertRaisesRegex(Exception, "cannot continue: interrupted", driver.request, "")

    def test_asynchronous_handler_is_refused(self):
        async def handle(db, value, request):
            return ""

        self.assertRaisesRegex(TypeError, "synchronous", SqliteApp, migrations=[], handle=handle)

    def test_clients_need_no_sqlite(self):
        subprocess.run([sys.executable, "-c", "import sys; sys.modules['sqlite3'] = None; import paxosd_client"], check=True)


def evaluating(configure=None):
    """Returns a driver whose values are Python expressions."""

    def handle(db, value, request):
        return str(eval(value, globals(), {"db": db}))

    migrations = ["create table t (id integer primary key, b); insert into t values (1, x'00')"]
    return TestDriver(SqliteApp(migrations=migrations, handle=handle, read=handle, configure=configure))


def count_to(db, n):
    sql = "with recursive c(n) as (select 1 union all select n + 1 from c where n < ?) select count(*) from c"
    return db.execute(sql, (n,)).fetchone()[0]


def free_frames(db, sql):
    """Returns the depth of the deepest call that can execute the statement."""
    try:
        return free_frames(db, sql) + 1
    except (RecursionError, sqlite3.DatabaseError):
        db.execute(sql)
        return 0


class IndependenceTest(unittest.TestCase):
    """A request leaves nothing in the connection that a restarted node would lack."""

    def test_connection_cannot_be_closed_or_reconfigured(self):
        calls = (
            "close()",
            "create_function('f', 0, int)",
            "create_collation('c', max)",
            "set_authorizer(None)",
            "setlimit(sqlite3.SQLITE_LIMIT_LENGTH, 1)",
            "blobopen('t', 'b', 1).write(b'too long')",
            "serialize()",
        )
        for call in calls:
            with self.subTest(call), evaluating() as driver:
                self.assertRaises(sqlite3.NotSupportedError, driver.request, f"db.{call}")
                self.assertEqual(driver.request("count_to(db, 2)"), "2")

    def test_settings_end_with_the_handler(self):
        with evaluating() as driver:
            driver.read("setattr(db, 'row_factory', sqlite3.Row), setattr(db, 'text_factory', bytes)")
            self.assertEqual(driver.request("db.execute('select ?', 'a').fetchone()"), "('a',)")
            driver.read("db.set_progress_handler(lambda: 1, 1)")
            self.assertEqual(driver.request("count_to(db, 2)"), "2")

    def test_step_limit_ignores_earlier_executions(self):
        with evaluating(lambda db: db.set_progress_handler(lambda: 1, 100_000)) as driver:
            for _ in range(10):
                self.assertEqual(driver.request("count_to(db, 2000), count_to(db.cursor(), 2000)"), "(2000, 2000)")
            self.assertRaisesRegex(sqlite3.OperationalError, "progress handler", driver.request, "count_to(db, 100_000)")

    def test_executemany_with_returning_fails_only_its_request(self):
        insert = "db.executemany('insert into t (b) values (?) returning id', {})"
        with evaluating() as driver:
            with suppress(sqlite3.InterfaceError):
                driver.request(insert.format("['a', 'b']"))
            self.assertRaises(ZeroDivisionError, driver.request, insert.format("['a']") + ", 1 / 0")
            self.assertEqual(driver.request("count_to(db, 2)"), "2")

    def test_exit_fails_only_its_request_unless_a_signal_may_have_caused_it(self):
        with evaluating() as driver:
            with self.assertRaises(BaseException) as raised:
                driver.request("db.execute('delete from t'), sys.exit(2)")
            self.assertIsInstance(raised.exception, RuntimeError)
            self.assertEqual(driver.request("db.execute('select id from t').fetchone()"), "(1,)")
            self.addCleanup(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, lambda *_: sys.exit()))
            self.assertRaises(SystemExit, driver.request, "signal.raise_signal(signal.SIGTERM)")

    def test_recursion_limit_ignores_the_statement_cache(self):
        for user in ("db", "db.cursor()"):
            with self.subTest(user), evaluating() as driver:
                value = f"free_frames({user}, 'update t set b = 1')"
                self.assertEqual(driver.request(value), driver.request(value))

    def test_recursion_limit_is_the_same_for_a_repeated_request(self):
        with evaluating() as driver:
            depth = driver.request("db.execute('update t set b = ? returning b', [free_frames(db, '')]).fetchone()")
            with self.assertRaises(sqlite3.IntegrityError):
                driver.request("db.execute('insert or rollback into t values (1, 1)')")
            self.assertEqual(driver.read("db.execute('select b from t').fetchone()"), depth)


if __name__ == "__main__":
    unittest.main()
