import { mkdirSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { findHooks, hookAdvice, hookLinesIn } from '../../../src/cli/setup/hooks.js';
import { useSandbox } from '../support.js';

describe('the hooks of a replaced service', () => {
  const { path } = useSandbox();

  it('are the commands that reload or restart it', () => {
    for (const line of [
      'renew_hook = systemctl reload shop',
      'certbot renew --deploy-hook "/bin/systemctl try-reload-or-restart nginx shop.service"',
      '  [ ! -e /run/shop/shop.pid ] || service shop reload > /dev/null',
      'invoke-rc.d --quiet shop force-reload',
      '/etc/init.d/shop restart',
    ]) {
      expect(hookLinesIn(`#!/bin/sh\n${line}`, 'shop.service'), line).to.eql([2]);
    }
    for (const line of [
      '# systemctl reload shop',
      'systemctl reload paxosd@shop',
      'systemctl reload shop-web',
      'systemctl is-active shop && systemctl reload nginx',
      'echo restart shop',
    ]) {
      expect(hookLinesIn(line, 'shop.service'), line).to.eql([]);
    }
  });

  it('are found in subdirectories', async () => {
    mkdirSync(path('hooks/deploy'), { recursive: true });
    writeFileSync(path('hooks/deploy/shop'), '#!/bin/sh\nsystemctl reload shop\n');
    expect(await findHooks('shop.service', [path('absent'), path('hooks')])).to.eql([
      `${path('hooks/deploy/shop')}:2`,
    ]);
  });

  it('are to reload the node only if its unit can', () => {
    const adviceFor = (text: string): string =>
      hookAdvice({ name: 'shop', files: [{ path: '', mode: 0, text, shown: '' }] }, 'shop.service');
    expect(adviceFor('ExecReload=true')).to.match(/reload shop +-> +systemctl reload paxosd@shop/);
    expect(adviceFor('')).to.match(/reload shop +-> +systemctl try-restart paxosd@shop/);
  });
});
