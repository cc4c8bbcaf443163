import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { FakeNode } from './fake-node.js';
import { describeInlineApps } from './inline-apps.js';

/** An application whose read handler fails for the value `bad`. Go and Rust test this in their own suites. */
const SOURCES = {
  typescript: `const read = async (key) => { if (key === 'bad') throw new Error('no such key'); return 'found\\n'; };
    await runApp(() => 'written', { read });`,
  python: `run_app(lambda value, request: "written", read=lambda key, request: {"good": "found\\n"}[key])`,
  shell: `handle() { paxosd_answer=written; }
    find_key() { [[ $1 != bad ]] || exit 7; paxosd_answer=$'found\\n'; }
    paxosd_run_app handle --read find_key --`,
  java: `public class Reader { public static void main(String[] args) {
    paxosd.Application.of((value, request) -> "written")
        .reads((key, request) -> java.util.Map.of("good", "found\\n").get(key).toString()).run(args);
  } }`,
};

describeInlineApps('an exception in a read handler', SOURCES, (start, name) => {
  (name === 'java' ? itSlow : it)('fails only that read', async () => {
    const node = await FakeNode.start();
    try {
      const program = start(node.port);
      const connection = await node.accept();
      for (let hellos = 0; hellos < 2; hellos++) await connection.receive();
      for (const [value, read, response] of [
        ['bad', true, 'error: the read handler failed'],
        ['good', true, 'found\n'],
        ['bad', false, 'written'],
      ] as const) {
        connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 5, value, ...(read && { read }) });
        expect(await connection.receive()).to.include({ value: response });
      }
      connection.end();
      const { code, stderr } = await program.ended();
      expect(code).to.equal(0);
      expect(stderr).to.include('the read handler failed');
    } finally {
      await node.stop();
    }
  });
});
