import { expect } from 'chai';
import { cpSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DirectoryRecord } from '../../../../src/keep/program/paths/directory-record.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

describe('keep, directory: a changed --keep path', () => {
  const directory = useTempDirectory();
  const at = (name: string): string => join(directory(), name);
  const recordOf = (name: string, run = 'notes'): DirectoryRecord =>
    new DirectoryRecord(at('kept'), at(name), run);

  beforeEach(() => {
    mkdirSync(at('srv/data/db'), { recursive: true });
    writeFileSync(at('srv/data/db/app.db'), 'rows');
    recordOf('srv/data').write();
  });

  it('needs confirmation if it is above or below the old one', () => {
    for (const name of ['srv', 'srv/data/db']) {
      expect(recordOf(name, 'other').fault).to.include('--keep-renamed');
    }
  });

  it('needs confirmation if it is a copy, unless the command has changed too', () => {
    cpSync(at('srv/data'), at('new'), { recursive: true });
    expect(recordOf('new').fault).to.include('--keep-renamed');
    expect(recordOf('new', 'notes new').fault).to.equal(undefined);
  });

  it('is accepted if the directory was moved, with or without a link', () => {
    renameSync(at('srv/data'), at('new'));
    expect(recordOf('new').fault).to.equal(undefined);
    symlinkSync(at('new'), at('srv/data'));
    expect(recordOf('new').fault).to.equal(undefined);
  });
});
