import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { some } from '../../support/depth.js';
import { TestCredentials } from '../../support/credentials.js';
import { textVariants, utf16Variants } from '../../support/text-variants.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, LANGUAGES } from './languages.js';
import { RunningProgram } from './programs.js';

describe('a client file that was saved on another system', () => {
  for (const language of some(3, LANGUAGES)) {
    describeLanguage(language, () => {
      let lock: TestCredentials;
      let node: FakeNode;
      let text: string;

      before(async () => {
        lock = new TestCredentials();
        text = readFileSync(lock.file('read'), 'utf8');
        node = await FakeNode.start(lock);
      });
      after(async () => {
        await node.stop();
        lock.remove();
      });

      const get = (content: string | Buffer): RunningProgram => {
        const file = lock.write('variant.client', content);
        return new RunningProgram(language, 'kvclient', ['--as', file, `${node.port}`, 'get', 'k']);
      };

      it('is accepted with any line endings, trailing whitespace and a byte-order mark', async () => {
        const tokens = new Set<unknown>();
        node.onConnection = (connection) =>
          void connection.receive().then(
            (message) => {
              tokens.add(connection.token);
              const { no } = (message as { request: { no: number } }).request;
              connection.send({ type: 8, request: { no }, value: '{"ok":true,"value":"v"}', read: true });
            },
            // A client may abandon a slow connection and open another.
            () => undefined,
          );
        for (const [name, variant] of Object.entries(textVariants(text))) {
          expect(await get(variant).ended(), name).to.deep.equal({ code: 0, stdout: 'v\n', stderr: '' });
        }
        expect([...tokens]).to.deep.equal([lock.token('read')]);
      });

      it('is refused in UTF-16, with the cause and the remedy', async () => {
        for (const [name, variant] of Object.entries(utf16Variants(text))) {
          const { code, stderr } = await get(variant).ended();
          expect(code, name).to.equal(2);
          expect(stderr, name).to.match(/^kvclient: \S+variant\.client is not UTF-8 text; save it as UTF-8/);
        }
      });
    });
  }
});
