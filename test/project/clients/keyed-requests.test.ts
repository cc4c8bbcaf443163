import { expect } from 'chai';
import { Client } from '../../../clients/typescript/index.js';
import { FakeNode, type FakeConnection } from './fake-node.js';

const SESSION = 65_537;
/** Its number is also that of the session's first request. */
const KEY = { id: 3 * 65_536, no: 1 };

describe('the TypeScript client, keyed requests (spec.md, "Keyed requests")', () => {
  let node: FakeNode;
  let client: Client;

  beforeEach(async () => {
    node = await FakeNode.start();
    client = new Client({ servers: [`${node.port}`] });
  });
  afterEach(async () => {
    client.close();
    await node.stop();
  });

  async function connect(id = SESSION): Promise<FakeConnection> {
    const connection = await node.accept();
    await connection.receive();
    connection.send({ type: 10, request: { id, no: 1 } });
    return connection;
  }

  async function expectRequest(connection: FakeConnection, request: object): Promise<void> {
    expect(await connection.receive()).to.eql({ type: 7, request });
  }

  it('share the connection of the session, and use none of its numbers', async () => {
    const keyed = client.askAgain({ ...KEY, value: 'a' });
    const own = client.request('b');
    const connection = await connect();
    await expectRequest(connection, { ...KEY, value: 'a' });
    await expectRequest(connection, { id: SESSION, no: 1, value: 'b' });
    connection.send({ type: 8, request: { id: SESSION, no: 1 }, value: 'B' });
    connection.send({ type: 8, request: KEY, value: 'A' });
    expect(await keyed).to.include({ ...KEY, value: 'A' });
    expect(await own).to.include({ id: SESSION, value: 'B' });
    expect(node.accepted).to.equal(1);
  });

  it('continue in the next session, and stay in doubt', async () => {
    const keyed = client.askAgain({ ...KEY, value: 'a' }).catch((error: unknown) => error);
    const first = await connect();
    await first.receive();
    first.send({ type: 16, error: 'session-taken-over: by another', request: { id: SESSION } });
    const second = await connect(SESSION + 1);
    await expectRequest(second, { ...KEY, value: 'a' });
    second.send({ type: 16, error: 'change-refused: not now', request: KEY });
    expect(await keyed).to.include({ code: 'change-refused', certainty: 'unknown' });
  });

  it('are sent one at a time per key', async () => {
    const one = client.askAgain({ ...KEY, value: 'a' }).catch((error: unknown) => error);
    const other = client.askAgain({ ...KEY, value: 'b' });
    const connection = await connect();
    await expectRequest(connection, { ...KEY, value: 'a' });
    connection.send({ type: 16, error: 'number-reused: by b', request: KEY });
    await expectRequest(connection, { ...KEY, value: 'b' });
    connection.send({ type: 8, request: KEY, value: 'B' });
    expect(await one).to.include({ code: 'number-reused', certainty: 'definite' });
    expect(await other).to.include({ value: 'B' });
  });

  it('never get the late response to an abandoned request with the same key', async () => {
    const abandoned = new AbortController();
    const one = client.askAgain({ ...KEY, value: 'a' }, abandoned).catch((error: unknown) => error);
    const other = client.askAgain({ ...KEY, value: 'b' }).catch((error: unknown) => error);
    const first = await connect();
    await first.receive();
    abandoned.abort();
    first.send({ type: 8, request: KEY, value: 'A' });
    const second = await connect();
    await expectRequest(second, { ...KEY, value: 'b' });
    second.send({ type: 16, error: 'number-reused: by a', request: KEY });
    expect(await one).to.include({ code: 'cancelled', certainty: 'unknown' });
    expect(await other).to.include({ code: 'number-reused' });
  });
});
