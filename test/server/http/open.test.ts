import { expect } from 'chai';
import { checkOptions } from '../../../src/server/check-options.js';
import { openHttp, type HttpParts } from '../../../src/server/http/open.js';
import type { AgentOptions } from '../../../src/options/options.js';

/** Returns the error for these options. They are checked before the other parts are used. */
async function refusal(options: Partial<AgentOptions>): Promise<string> {
  const parts = { options, security: {}, routes: {}, monitor: {} } as unknown as HttpParts;
  const open = async (): Promise<unknown> => {
    checkOptions({ data_dir: '', ...options });
    return await openHttp(parts);
  };
  return open().then(() => 'accepted', String);
}

describe('HTTP options', () => {
  it('rejects options that require --http, invalid names and unresolvable hosts', async () => {
    const http = { address: 'db-1.example', port: '8001' };
    const lookup = (): Promise<readonly string[]> => Promise.resolve(['fe80::1']);
    expect(await refusal({})).to.equal('accepted');
    expect(await refusal({ http_requests: true })).to.include('--http-requests: requires --http');
    expect(await refusal({ http_names: ['kv.example'] })).to.include('--http-name: requires --http');
    expect(await refusal({ http, http_names: ['kv.example:443'] })).to.include(
      '--http-name: "kv.example:443" is not a valid host name',
    );
    expect(await refusal({ http, lookup, insecure: true })).to.include('--http: cannot resolve db-1.example');
  });
});
