import { expect } from 'chai';
import { OutputHold } from '../../../../src/keep/program/paths/output-hold.js';
import { OutputGate } from '../../../../src/keep/proxy/output-gate.js';
import { eventually } from '../../../support/process.js';

describe('keep: the hold of output for unreplicated data', () => {
  function setUp(needs_search: boolean) {
    const sent: string[] = [];
    const searches: (() => void)[] = [];
    const gate = new OutputGate(() => undefined);
    const search = (): Promise<void> => new Promise((resolve) => searches.push(resolve));
    const files = { withholding: undefined as string | undefined, needs_search, search };
    const hold = new OutputHold(gate, files, files);
    const respond = (text: string): void => hold.release(gate.add(() => sent.push(text)));
    return { sent, searches, files, respond };
  }

  it('releases at once without a finding, and in order once a finding has gone', async () => {
    const { sent, files, respond } = setUp(false);
    respond('one');
    files.withholding = 'a reason';
    respond('two');
    files.withholding = undefined;
    respond('three');
    expect(sent).to.eql(['one']);
    await eventually('the release', () => sent[2]);
    expect(sent).to.eql(['one', 'two', 'three']);
  });

  it('releases only the output that preceded a search', async () => {
    const { sent, searches, respond } = setUp(true);
    respond('one');
    respond('two');
    expect(sent).to.eql([]);
    searches[0]!();
    const second = await eventually('the next search', () => searches[1]);
    expect(sent).to.eql(['one']);
    second();
    await eventually('the release', () => sent[1]);
  });
});
