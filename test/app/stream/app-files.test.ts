import { expect } from 'chai';
import { NO_REQUEST } from '../../../src/core/types/decree.js';
import { entry } from '../../../src/core/types/ids.js';
import { MessageType, type AppResponse } from '../../../src/core/types/message.js';
import { AppFiles } from '../../../src/app/stream/app-files.js';

const done = (fields: Partial<AppResponse>): AppResponse => ({
  type: MessageType.AppResponse,
  request: NO_REQUEST,
  entry: entry(0),
  value: '',
  ...fields,
});

const outcome = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => 'saved',
    (error: unknown) => (error as Error).message,
  );

describe('net, saving and loading application state (spec.md, "Snapshots")', () => {
  it('requests a save exactly when the stream reaches the entry', async () => {
    const busy: boolean[] = [];
    const files = new AppFiles((is_busy) => busy.push(is_busy));
    const saved = outcome(files.save(entry(7), '/s'));
    expect(files.due(entry(6))).to.equal(undefined);
    expect(files.busy).to.equal(undefined);
    expect(files.due(entry(7))).to.deep.include({ entry: 7, save: '/s', value: '' });
    expect(files.due(entry(7)), 'once').to.equal(undefined);
    expect(files.busy).to.equal('saving');
    expect(files.answered(done({ save: '/s' }))).to.equal(undefined);
    expect(await saved).to.equal('saved');
    expect(files.busy).to.equal(undefined);
    expect(busy).to.deep.equal([true, false]);
  });

  it('fails a save with the cause: concurrent save, application error, disconnect or missed entry', async () => {
    const refused = new AppFiles();
    const saved = outcome(refused.save(entry(7), '/s'));
    expect(await outcome(refused.save(entry(7), '/t'))).to.include('already');
    refused.due(entry(7));
    expect(refused.answered(done({ save: '/s', value: 'disk full' }))).to.equal(undefined);
    expect(await saved).to.include('disk full');

    const gone = new AppFiles();
    const lost = outcome(gone.save(entry(7), '/s'));
    gone.end();
    expect(await lost).to.include('disconnected');

    const late = new AppFiles();
    const missed = outcome(late.save(entry(7), '/s'));
    expect(late.due(entry(8)), 'the stream is past entry 7').to.equal(undefined);
    expect(await missed).to.include('already received entry 7');
  });

  it('returns the state file that was being loaded when the application disconnects', () => {
    const files = new AppFiles();
    expect(files.load({ entry: entry(7), file: '/s' })).to.deep.include({ entry: 7, load: '/s' });
    expect(files.busy).to.equal('loading');
    expect(files.answered(done({ load: '/s', value: 'damaged' }))).to.include('damaged');
    expect(files.end()).to.deep.equal({ entry: 7, file: '/s' });

    const loaded = new AppFiles();
    loaded.load({ entry: entry(7), file: '/s' });
    expect(loaded.answered(done({ load: '/s' }))).to.equal(undefined);
    expect(loaded.end()).to.equal(undefined);
  });

  it('rejects an acknowledgement of a save or load that was not requested', () => {
    const files = new AppFiles();
    expect(files.answered(done({ save: '/s' }))).to.include('not requested');
    expect(files.answered(done({ load: '/s' }))).to.include('not requested');
  });
});
