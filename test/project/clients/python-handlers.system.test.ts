import { expect } from 'chai';
import { FakeNode } from './fake-node.js';
import { describeInlineApps } from './inline-apps.js';

/** The object that `save` returns can be called, and the database is false. */
const SOURCES = {
  python: `
from paxosd_client import Database
class Model(Database):
    def __len__(self): return 0
    def __call__(self, value, request): return "handled"
    def save(self, path): return self
stored = [""]
model = Model(token=lambda: stored[-1], store=stored.append, commit=list)
run_app(model, save=model.save, load=print, database=model)`,
};

describeInlineApps('an application whose objects have special methods', SOURCES, (start) => {
  it('commits and saves as any other', async () => {
    const node = await FakeNode.start();
    try {
      start(node.port);
      const connection = await node.accept();
      for (let hellos = 0; hellos < 2; hellos++) await connection.receive();
      for (const request of [{ commit: 'a' }, { save: 'file' }]) {
        connection.send({ type: 12, entry: 4, ...request });
        expect(await connection.receive()).to.deep.equal({ type: 14, entry: 4, ...request });
      }
    } finally {
      await node.stop();
    }
  });
});
