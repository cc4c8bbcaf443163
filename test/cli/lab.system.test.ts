import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { run, useSandbox } from './support.js';

describe('paxosd lab', function () {
  this.timeout(60_000);
  const { path, launch } = useSandbox();

  it('serves the page, and serves the scenario only with the key from the printed URL', async () => {
    const text = '> cluster 3\n';
    await writeFile(path('some.txt'), text);
    const program = launch(['lab', path('some.txt')]);
    const [page = '', key = ''] = await program.until('its address', () => {
      return /(http:\S+\/)#open=(\w+)\n/.exec(program.stdout)?.slice(1);
    });
    expect(await (await fetch(page)).text()).to.include('<title>Paxos laboratory</title>');
    expect(await (await fetch(`${page}opened?key=${key}`)).text()).to.equal(text);
    const refused = await fetch(`${page}opened?key=${key.slice(1)}`);
    expect([refused.status, await refused.text()]).to.satisfy(
      ([status, body]: [number, string]) => status === 404 && body.includes('open the complete URL'),
    );
    expect((await program.end('SIGTERM')).code).to.equal(0);
  });

  it('reports a missing scenario file', async () => {
    const { code, stderr } = await run('lab', path('none.txt'));
    expect(code).to.equal(1);
    expect(stderr).to.match(/^paxosd: cannot read \S+none\.txt: ENOENT/);
  });
});
