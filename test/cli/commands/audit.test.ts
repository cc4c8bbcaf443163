import { expect } from 'chai';
import { auditWithRetries } from '../../../src/cli/commands/audit.js';
import { DEFAULT_NODE, type MembersResponse } from '../../../src/cli/commands/members-request.js';
import { auditText } from '../../../src/cli/terminal/audit-text.js';

function response(result: string, reason?: string): MembersResponse {
  const members = [{ id: 1, address: '', result: reason === undefined ? result : 'uncompared', reason }];
  return { ok: true, value: JSON.stringify({ result, entry: 7, members }), node: DEFAULT_NODE };
}

/** The last response repeats. Returns the result or the error. */
async function resultOf(responses: MembersResponse[], timeout_ms = 10_000): Promise<string> {
  const next = (): Promise<MembersResponse> =>
    Promise.resolve(responses.length > 1 ? responses.shift()! : responses[0]!);
  const outcome = await auditWithRetries(next, timeout_ms, 1);
  return typeof outcome === 'string' ? outcome : outcome.result;
}

describe('paxosd audit', () => {
  const equal = response('equal');

  it('retries without a leader, after an interruption, and while a node is unable', async () => {
    const leaderless = { ok: false, error: 'no-leader', is_leaderless: true } as const;
    const obstacles = [leaderless, response('uncompared', 'interrupted'), response('uncompared', 'unable')];
    expect(await resultOf([...obstacles, equal])).to.equal('equal');
  });

  it('does not retry a difference, a lasting reason or a refusal', async () => {
    expect(await resultOf([response('different', 'unable'), equal])).to.equal('different');
    expect(await resultOf([response('uncompared', 'bytes'), equal])).to.equal('uncompared');
    expect(await resultOf([{ ok: false, error: 'refused', is_refused: true }, equal])).to.equal('refused');
  });

  it('names no node while it is undecided which state is wrong', () => {
    const members = [1, 2].map((id) => ({ id, address: '', result: 'unconfirmed' }) as const);
    const text = auditText({ result: 'different', entry: 7, members });
    expect(text).to.match(/^The states differ at entry 7, and it is not yet decided which is wrong\.\n/);
  });

  it('returns the last result at the timeout', async () => {
    const unable = response('uncompared', 'unable');
    expect(await resultOf([unable], 20)).to.equal('uncompared');
    expect(await resultOf([unable, { ok: false, error: 'no response' }])).to.equal('uncompared');
  });
});
