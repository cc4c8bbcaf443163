import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { findUser } from '../../src/process/users.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('the user of a command', () => {
  const directory = useTempDirectory();

  beforeEach(() => {
    writeFileSync(
      join(directory(), 'passwd'),
      'root:x:0:0::/root:/bin/sh\ngit:x:1000:100::/data/git:/bin/sh\n',
    );
    writeFileSync(join(directory(), 'group'), 'root:x:0:\nmedia:x:44:git\n');
  });

  it('is found by name or number, with its group and home directory', () => {
    const git = { uid: 1000, gid: 100, env: { HOME: '/data/git', USER: 'git', LOGNAME: 'git' } };
    for (const text of ['git', '1000']) expect(findUser(text, directory())).to.deep.equal(git);
    expect(findUser('git:media', directory())).to.deep.equal({ ...git, gid: 44 });
    expect(findUser('7:8', join(directory(), 'missing'))).to.include({ uid: 7, gid: 8 });
  });

  it('is rejected unless both ids are known', () => {
    expect(() => findUser('bob', directory())).to.throw('passwd has no entry for bob');
    expect(() => findUser('7', directory())).to.throw('passwd has no entry for 7');
    expect(() => findUser('git:staff', directory())).to.throw('group has no entry for staff');
    for (const text of ['', ':0', 'git:', '-1:0', '4294967296:0']) {
      expect(() => findUser(text, directory()), text).to.throw('--user');
    }
  });
});
