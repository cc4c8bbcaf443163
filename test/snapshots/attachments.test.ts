import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { ATTACHMENTS_FORMAT } from '../../src/core/types/configuration.js';
import { rawValue } from '../../src/core/types/value.js';
import { JournalError } from '../../src/journal/journal-error.js';
import { disk } from '../../src/journal/storage.js';
import {
  attachmentOf,
  attachmentsPath,
  DRAFT_SUFFIX,
  makeAttachmentsDirectory,
  newAttachmentName,
  readAttachment,
  readAttachmentSync,
  writeAttachment,
  writeDraft,
} from '../../src/snapshots/attachments.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { formatChangesetChunk } from '../keep/legacy/encoder.js';

const BYTES = Buffer.from('the contents of an attachment');
const NAME = newAttachmentName(BYTES);

function chunk(content: string): string {
  const most = Number.MAX_SAFE_INTEGER;
  return formatChangesetChunk({ epoch: most, no: most, file: 8, is_last: true, content });
}

describe('attachment names', () => {
  it('are found in the longest chunk entry, in both representations of a value', () => {
    expect(attachmentOf(chunk(NAME), ATTACHMENTS_FORMAT)).to.equal(NAME);
    expect(attachmentOf(rawValue(chunk(NAME)), ATTACHMENTS_FORMAT)).to.equal(NAME);
  });

  it('are not recognized in a log of an earlier format', () => {
    expect(attachmentOf(chunk(NAME), ATTACHMENTS_FORMAT - 1)).to.equal(undefined);
  });

  it('exclude paths, inline content and sizes beyond the limit', () => {
    const tail = NAME.slice(NAME.indexOf('.'));
    for (const content of [`../${NAME}`, NAME.replaceAll('.', '-'), `0${tail}`, `99999999${tail}`]) {
      expect(attachmentOf(chunk(content), ATTACHMENTS_FORMAT), content).to.equal(undefined);
    }
  });
});

describe('attachment files', () => {
  const data_dir = useTempDirectory();

  it('are stored only with the contents that their name describes', async () => {
    await makeAttachmentsDirectory(disk, data_dir());
    const error = await writeAttachment(disk, data_dir(), NAME, BYTES.subarray(1)).catch((e: unknown) => e);
    expect(error).to.have.property('code', 'corrupt');
    await writeAttachment(disk, data_dir(), NAME, BYTES);
    expect(readdirSync(attachmentsPath(data_dir()))).to.deep.equal([NAME]);
    expect(await readAttachment(disk, data_dir(), NAME)).to.deep.equal(BYTES);
  });

  it('are verified by every read, and a draft is not an attachment yet', async () => {
    const name = writeDraft(data_dir(), BYTES);
    expect(await readAttachment(disk, data_dir(), name, DRAFT_SUFFIX)).to.deep.equal(BYTES);
    expect(() => readAttachmentSync(data_dir(), name)).to.throw(JournalError, 'is missing');
    writeFileSync(join(attachmentsPath(data_dir()), name), Buffer.concat([BYTES, BYTES]));
    expect(() => readAttachmentSync(data_dir(), name)).to.throw(JournalError, 'is damaged');
    expect(await readAttachment(disk, data_dir(), name).catch((e: unknown) => e)).to.have.property(
      'code',
      'corrupt',
    );
  });
});
