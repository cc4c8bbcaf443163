/** `test_driver.py` has the same cases for Python. */
import { rejects } from 'node:assert/strict';
import { DatabaseSync } from 'node:sqlite';
import BetterDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { AppError, SqliteApp, TestDriver, type TimedRequest } from '../../../../clients/typescript/index.js';
import type { SqliteConnection } from '../../../../clients/typescript/sqlite/driver.js';

const START_MS = 1_000_000;

const orders = new SqliteApp({
  open: (path) => new DatabaseSync(path),
  migrations: ['create table events (text)', (db) => db.exec("insert into events values ('open')")],
  handle(db, order, request) {
    db.prepare('insert into events values (?)').run(`order ${order}`);
    request.later(order, request.time_ms + 100);
    request.call('pay', order, request.time_ms + 500);
    if (order === 'bad') throw new AppError('no such product');
    if (order === 'bug') throw new RangeError('a bug');
    return 'ok';
  },
  read: (db) => String(db.prepare('select group_concat(text) as text from events').get()?.['text']),
  later(db, order, { time_ms, outcome, answer }) {
    db.prepare('insert into events values (?)').run(
      `${order} ${outcome || 'due'}${answer} ${time_ms - START_MS}`,
    );
  },
});

describe('the connection of a handler', () => {
  function driverFor<Db extends SqliteConnection>(open: (path: string) => Db, use: (db: Db) => unknown) {
    const handle = (db: Db, value: string): string => {
      if (value === 'use') use(db);
      return 'ok';
    };
    return new TestDriver(new SqliteApp({ open, migrations: [], handle }));
  }

  const openBuiltin = (path: string): DatabaseSync => new DatabaseSync(path);
  const openBetter = (path: string): BetterDatabase.Database => new BetterDatabase(path);

  it('cannot be closed, or changed for later requests', async () => {
    const drivers = [
      driverFor(openBuiltin, (db) => db.close()),
      driverFor(openBuiltin, (db) => db[Symbol.dispose]()),
      driverFor(openBuiltin, (db) => db.function('one', () => 1)),
      driverFor(openBetter, (db) => db.close()),
      driverFor(openBetter, (db) => db.defaultSafeIntegers()),
    ];
    for (using driver of drivers) {
      await rejects(driver.request('use'), { name: 'RefusedSql' });
      expect(await driver.request('')).to.equal('ok');
    }
  });

  it('permits closing a statement whose rows were not all read', async () => {
    using driver = driverFor(openBuiltin, (db) => {
      const statement = db.prepare('values (1), (2)');
      statement.iterate().next();
      (statement as Partial<Disposable>)[Symbol.dispose]?.();
    });
    expect(await driver.request('use')).to.equal('ok');
  });
});

describe('TestDriver', () => {
  it('fires alarms and deadlines at their times, and delivers the outcomes of calls', async () => {
    using driver = new TestDriver(orders, { time_ms: START_MS });
    expect(await driver.request('a')).to.equal('ok');
    await driver.advance(50);
    await driver.request('b');
    await driver.request('c');
    expect(driver.alarms[0]).to.eql({ value: 'a', at_ms: START_MS + 100 });
    expect(driver.calls[0]).to.eql({ name: 'pay', value: 'a', until_ms: START_MS + 500 });
    await driver.finish(driver.calls[2]!, 'refused', '!');
    await driver.finish('pay');
    await driver.advance(1000);
    expect(driver.time_ms).to.equal(START_MS + 1050);
    expect(await driver.read('')).to.equal(
      'open,order a,order b,order c,c refused! 50,a done 50,a due 100,b due 150,c due 150,b unknown 550',
    );
    await rejects(driver.finish('pay'), /is not pending/);
  });

  it('returns a rejection, throws any other exception, and undoes both', async () => {
    using driver = new TestDriver(orders);
    expect(await driver.request('bad')).to.equal('error: no such product');
    await rejects(driver.request('bug'), new RangeError('a bug'));
    expect([await driver.read(''), driver.alarms, driver.calls]).to.eql(['open', [], []]);
  });

  it('runs an application without a database, whose alarms can be moved and cancelled', async () => {
    const fired: string[] = [];
    const handle = (value: string, { later, time_ms }: TimedRequest): Promise<string> => {
      later('alarm', value === 'cancel' ? undefined : time_ms + Number(value));
      return Promise.resolve(value);
    };
    const driver = new TestDriver(handle, { later: (value) => fired.push(value) });
    for (const value of ['10', '20', 'cancel']) expect(await driver.read(value)).to.equal(value);
    await driver.advance(100);
    expect(fired).to.eql([]);
    await driver.request('-5');
    expect(fired).to.eql(['alarm']);
    await rejects(driver.advance(-1), /whole number/);
  });
});

describe('SqliteApp', () => {
  it('lets a handler undo a part of its work with the transactions of better-sqlite3', async () => {
    const app = new SqliteApp({
      open: (path) => new BetterDatabase(path).defaultSafeIntegers(),
      migrations: ['create table t (id integer primary key)'],
      handle(db) {
        const insert = db.prepare('insert into t values (?)');
        const insertAll = db.transaction((ids: number[]) => ids.map((id) => insert.run(id)));
        insertAll([1]);
        expect(() => insertAll([2, 1])).to.throw('UNIQUE');
        expect(() => db.pragma('foreign_keys = off')).to.throw('not replicated');
        return db.prepare('select id from t').pluck().all().join();
      },
    });
    using driver = new TestDriver(app);
    expect(await driver.request('')).to.equal('1');
  });

  it('refuses an async handler or migration at the start', () => {
    const options = { open: (path: string) => new DatabaseSync(path), migrations: [], handle: () => '' };
    const late = (async () => await Promise.resolve('')) as never;
    for (const wrong of [{ handle: late }, { read: late }, { later: late }, { migrations: [late] }]) {
      expect(() => new SqliteApp({ ...options, ...wrong })).to.throw(TypeError, 'remove `async`');
    }
  });

  it('refuses a handler that returns a promise, and its later statements', async () => {
    let rest: Promise<unknown> = Promise.resolve();
    const app = new SqliteApp({
      open: (path) => new DatabaseSync(path),
      migrations: ['create table t (id)'],
      handle(db) {
        rest = Promise.resolve().then(() => db.createTagStore().run`insert into t values (${1})`);
        return rest as unknown as string;
      },
    });
    using driver = new TestDriver(app);
    await rejects(driver.request(''), /must be synchronous/);
    await rejects(rest, /only until the handler returns/);
  });
});
