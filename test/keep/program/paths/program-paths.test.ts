import { expect } from 'chai';
import { execFileSync, spawnSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import { hasDiverged } from '../../../../src/keep/fs/aliases.js';
import { ProgramPaths } from '../../../../src/keep/program/paths/program-paths.js';
import { itUnless, lacks, lacksPrograms } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

const MAY_MOUNT = spawnSync('unshare', ['--mount', 'true']).status === 0;

/** Two releases, each with its own data. */
const RELEASES = 'mkdir -p v1/data v1/bin v2/data v2/bin; ln -s v1 current';
const SHARED = 'mkdir v1 v2 shared; ln -s ../shared v1/data; ln -s ../shared v2/data; ln -s v1 current';
const UPGRADE = 'ln -sfn v2 current';

interface Layout {
  /** Shell commands before and after the node's start. */
  readonly before: string;
  readonly change: string;
  readonly cwd?: string;
  readonly keep?: string;
  /** `TOP` stands for the test's directory. */
  readonly run?: string;
  /** The program's working directory, `unchanged`, or `refused`. */
  readonly expected: string;
}

const LAYOUTS: Readonly<Record<string, Layout>> = {
  'follows a release link': { before: RELEASES, change: UPGRADE, expected: 'v2' },
  'follows it before the new release has a data directory': {
    before: RELEASES,
    change: `rmdir v2/data; ${UPGRADE}`,
    expected: 'v2',
  },
  'follows it from a subdirectory': {
    before: RELEASES,
    change: UPGRADE,
    cwd: 'current/bin',
    expected: 'v2/bin',
  },
  'follows it into the replicated directory': {
    before: RELEASES,
    change: UPGRADE,
    keep: 'current',
    expected: 'v2',
  },
  'follows it behind another link': {
    before: `${RELEASES}; ln -s current/data kept`,
    change: UPGRADE,
    keep: 'kept',
    expected: 'v2',
  },
  'follows it to a directory that does not exist yet': {
    before: RELEASES,
    change: UPGRADE,
    keep: 'current/data/new',
    expected: 'v2',
  },
  'stays in the old release with a shared data directory': {
    before: SHARED,
    change: UPGRADE,
    expected: 'unchanged',
  },
  'leaves that release once it is deleted': {
    before: SHARED,
    change: `${UPGRADE}; rm -r v1`,
    expected: 'v2',
  },
  ...Object.fromEntries(
    Object.entries({
      'a link to the release': ['true', UPGRADE, 'current/bin/app'],
      'a link to that link': ['ln -s current/bin/app app', UPGRADE, 'app'],
      'a link to its file': ['ln -s v1/bin/app app', 'ln -sfn v2/bin/app app', 'app'],
      'a link to a directory of the release': ['ln -s v1/bin bin', 'ln -sfn v2/bin bin', 'bin/app'],
    }).map(([name, [link, change = '', program]]): [string, Layout] => [
      `is refused if --run alone reaches another release through ${name}`,
      {
        before: `${RELEASES}; touch v1/bin/app v2/bin/app; ${link}`,
        change,
        keep: 'v1/data',
        run: `python3 TOP/${program}`,
        expected: 'refused',
      },
    ]),
  ),
  'stays if the release in --run changes, but shares its data': {
    before: SHARED,
    change: UPGRADE,
    keep: 'v1/data',
    run: 'python3 TOP/current/app',
    expected: 'unchanged',
  },
  'follows a release link if --run names another link within the release': {
    before: `${RELEASES}; for v in v1 v2; do touch $v/bin/app; ln -s bin/app $v/app; done`,
    change: UPGRADE,
    run: 'TOP/current/app',
    expected: 'v2',
  },
  'leaves a deleted release if --run names its link to a shared file': {
    before: `mkdir -p v1 v2 shared/data; touch shared/conf; ln -s ../shared/data ../shared/conf v1; cp -a v1/* v2; ln -s v1 current`,
    change: `${UPGRADE}; rm -r v1`,
    run: 'app --config TOP/current/conf',
    expected: 'v2',
  },
  'refuses if the release link is only in the target of a link in --run': {
    before: `${RELEASES}; mkdir -p v1/lib/app; touch v1/lib/app/main; cp -a v1/lib v2; ln -s current/lib/app/main app`,
    change: UPGRADE,
    keep: 'v1/data',
    run: 'python3 TOP/app',
    expected: 'refused',
  },
  'accepts a loop of links in --run': {
    before: `${RELEASES}; ln -s ./loop loop`,
    change: UPGRADE,
    run: 'app TOP/loop',
    expected: 'v2',
  },
  'stays if --keep is relative': {
    before: RELEASES,
    change: UPGRADE,
    keep: 'v1/data',
    expected: 'unchanged',
  },
  'accepts a link below the working directory': {
    before: RELEASES,
    change: UPGRADE,
    cwd: '.',
    expected: 'unchanged',
  },
  'accepts a link that is unrelated to the working directory': {
    before: `${RELEASES}; mkdir app`,
    change: UPGRADE,
    cwd: 'app',
    run: 'app TOP/current/data/app.db',
    expected: 'unchanged',
  },
  'accepts a deleted working directory': {
    before: `${RELEASES}; mkdir app`,
    change: 'rmdir app',
    cwd: 'app',
    expected: 'unchanged',
  },
  'accepts a moved working directory that the checkout will create again': {
    before: RELEASES,
    change: 'mv v1 old',
    keep: 'v1/data',
    expected: 'unchanged',
  },
  'refuses if the new release lacks the working directory': {
    before: RELEASES,
    change: `rmdir v2/bin; ${UPGRADE}`,
    cwd: 'current/bin',
    expected: 'refused',
  },
  'refuses if a link to the data changes, but not the working directory': {
    before: `${RELEASES}; ln -s v1/data kept`,
    change: 'ln -sfn v2/data kept',
    keep: 'kept',
    expected: 'refused',
  },
  'refuses if only the path in --run follows the link': {
    before: RELEASES,
    change: UPGRADE,
    keep: 'v1/data',
    run: 'app --db=sqlite://TOP/current/data/app.db',
    expected: 'refused',
  },
  'refuses if only --keep follows the link': {
    before: RELEASES,
    change: UPGRADE,
    run: 'app TOP/v1/data',
    expected: 'refused',
  },
  'refuses if the working directory has moved away with the data': {
    before: RELEASES,
    change: 'mv v1 old; mkdir -p v1/data',
    cwd: 'v1/bin',
    keep: 'v1/data',
    expected: 'refused',
  },
};

describe("keep: the program's paths after a link or mount has changed", () => {
  const directory = useTempDirectory();
  const original = process.cwd();
  afterEach(() => process.chdir(original));

  const shell = (script: string): void => void execFileSync('sh', ['-ec', script], { cwd: directory() });

  function check({
    before,
    change,
    cwd = 'current',
    keep = 'current/data',
    run = 'app',
    expected,
  }: Layout): void {
    const top = realpathSync(directory());
    shell(before);
    process.chdir(join(top, cwd));
    const paths = new ProgramPaths(join(top, keep), run.replace('TOP', top));
    expect(paths.choose(), 'at the start').to.include({ working_directory: undefined, fault: undefined });
    shell(change);
    const { working_directory, fault } = paths.choose();
    const place = working_directory === undefined ? 'unchanged' : relative(top, working_directory);
    expect(fault === undefined ? place : 'refused', fault).to.equal(expected);
  }

  for (const [title, layout] of Object.entries(LAYOUTS)) it(title, () => check(layout));

  it("notices within an epoch that a link to the program's file leads to another release", () => {
    const top = realpathSync(directory());
    shell(`${RELEASES}; mkdir data; touch v1/app v2/app; ln -s v1/app app`);
    const { aliases } = new ProgramPaths(join(top, 'v1/data'), join(top, 'app')).choose();
    expect(aliases.some(hasDiverged)).to.equal(false);
    shell('rm app');
    expect(aliases.some(hasDiverged), 'while the link is missing').to.equal(false);
    shell('ln -s v2/app app');
    expect(aliases.some(hasDiverged)).to.equal(true);
  });

  const itWithMounts = itUnless(lacks('permission to mount', MAY_MOUNT) ?? lacksPrograms('mount', 'umount'));

  itWithMounts('follows a bind mount of the working directory', () => {
    try {
      check({
        before: `${RELEASES}; rm current; mkdir current; mount --bind v1 current`,
        change: 'umount current; mount --bind v2 current',
        cwd: 'v1',
        expected: 'current',
      });
    } finally {
      shell('umount current');
    }
  });

  itWithMounts('refuses if a mount hides the working directory together with the data', () => {
    try {
      check({
        before: 'mkdir -p app/v1/bin app/v1/data',
        change: 'mount -t tmpfs none app; mkdir -p app/v1/data',
        cwd: 'app/v1/bin',
        keep: 'app/v1/data',
        expected: 'refused',
      });
    } finally {
      shell('umount app');
    }
  });
});
