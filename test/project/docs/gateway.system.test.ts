import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { parse } from 'yaml';
import { freePorts } from '../../support/cluster-ports.js';
import { eventually, Program, runToEnd } from '../../support/process.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { readText } from './markdown.js';

describe('the gateway of the container recipe', function () {
  this.timeout(60_000);
  const directory = useTempDirectory();

  itUnless(lacksPrograms('haproxy'))('does not start on the ports of another gateway', async () => {
    const [clients, health, node] = await freePorts(3);
    const { configs } = parse(readText('docs/deploy/gateway.yaml')) as {
      configs: { 'haproxy.cfg': { content: string } };
    };
    const config = configs['haproxy.cfg'].content
      .replaceAll(/^ *(user|group) haproxy\n/gm, '')
      .replace(/:443 ssl .*/, `127.0.0.1:${clients}`)
      .replace(':8002', `:${health}`)
      .replaceAll(/:(8001|8090)/g, `:${node}`);
    await writeFile(join(directory(), 'haproxy.cfg'), config);
    const command = ['haproxy', '-db', '-f', join(directory(), 'haproxy.cfg')];
    const first = new Program('haproxy', command);
    try {
      await eventually('the first gateway', () =>
        fetch(`http://127.0.0.1:${health}/`).catch(() => undefined),
      );
      const { code, stderr } = await runToEnd(command);
      expect(code).to.equal(1);
      expect(stderr).to.include('cannot bind socket');
    } finally {
      await first.end('SIGKILL');
    }
  });
});
