import { expect } from 'chai';
import { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Bodies, MAX_BODY_BYTES } from '../../../../src/server/http/requests/body.js';

function upload(bodies: Bodies) {
  const request = Object.assign(new EventEmitter(), { headers: { 'transfer-encoding': 'chunked' } });
  return { request, body: bodies.read(request as unknown as IncomingMessage, {} as ServerResponse) };
}

describe('the bodies of HTTP requests', () => {
  it('retain no chunk, each of which would cost far more than a byte', async () => {
    const { request, body } = upload(new Bodies());
    const text = 'größer '.repeat(100);
    const chunk = Buffer.alloc(1);
    for (const byte of Buffer.from(text)) request.emit('data', chunk.fill(byte));
    request.emit('end');
    expect(await body).to.deep.equal({ text });
  });

  it('share 64 MiB, also if all have begun while there was room', async () => {
    const bodies = new Bodies();
    const uploads = Array.from({ length: 66 }, () => upload(bodies));
    const chunk = Buffer.alloc(MAX_BODY_BYTES, 'x');
    for (const { request } of uploads) request.emit('data', chunk);
    for (const { request } of uploads) request.emit('end');
    const results = await Promise.all(uploads.map(({ body }) => body));
    expect(results.filter((result) => !('status' in result))).to.have.length(64);
    expect(JSON.stringify(results.at(-1))).to.contain('overloaded');
    const later = upload(bodies);
    later.request.emit('end');
    expect(await later.body).to.deep.equal({ text: '' });
  });
});
