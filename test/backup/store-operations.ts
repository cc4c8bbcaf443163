import { expect } from 'chai';

import { StoreError, type ObjectStore } from '../../src/object-store/object-store.js';

export async function failure(request: Promise<unknown>): Promise<StoreError> {
  const error = await request.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).to.be.instanceOf(StoreError);
  return error as StoreError;
}

/** Tests the four operations on an empty store. */
export async function checkOperations(store: ObjectStore): Promise<void> {
  const text = async (key: string): Promise<string | undefined> => (await store.get(key))?.toString();
  expect((await store.list('')).objects).to.deep.equal([]);
  expect(await text('a/1')).to.equal(undefined);
  expect(await store.put('a/1', Buffer.from('one'), { if_absent: true })).to.equal('stored');
  expect(await store.put('a/1', Buffer.from('two'), { if_absent: true })).to.equal('exists');
  expect(await text('a/1')).to.equal('one');
  for (const key of ['b', 'a/3/x', 'a/2', 'ab', 'a/1']) await store.put(key, Buffer.from(key));
  await store.put('empty', Buffer.alloc(0));
  expect([await text('a/1'), await text('empty')]).to.deep.equal(['a/1', '']);
  await store.delete('a/2');
  await store.delete('a/2');
  const { objects, date_ms } = await store.list('a/');
  expect(objects).to.deep.equal([
    { key: 'a/1', bytes: 3 },
    { key: 'a/3/x', bytes: 5 },
  ]);
  expect(date_ms).to.be.closeTo(Date.now(), 60_000);
  const keys = (await store.list('')).objects.map(({ key }) => key);
  expect(keys).to.deep.equal(['a/1', 'a/3/x', 'ab', 'b', 'empty']);
  expect((await failure(store.get('../x'))).code).to.equal('InvalidKey');
}
