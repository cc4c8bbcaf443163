/**
 * Every procedure that chooses a source of data, under each of five conditions (test/testing.md, "Procedures
 * that choose a source"). A cell runs on real nodes, unless the table names another test or a reason for it.
 */
import { expect } from 'chai';
import { compiledPath } from '../../runner/parts.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { declaredTests } from '../../support/declared-tests.js';
import { FAULTS_TIMEOUT_MS } from '../../support/depth.js';
import { FilesMachine } from '../../support/files-service.js';
import { MINIO, Minio, S3_ENV } from '../../support/minio.js';
import { HAS_RELEASES } from '../../support/releases.js';
import { itSlowUnless, lacks, lacksPrograms, type SkipReason } from '../../support/skipping.js';
import { Site } from './harness/site.js';
import { CONDITIONS, Trial, type Condition, type Procedure } from './harness/trial.js';
import { ONE_OFF_BACKUP, RECOVERY, RESTORE, RESTORE_IF_EMPTY } from './rows/backups.js';
import { EXPORT_AND_IMPORT } from './rows/export.js';
import { FIRST_COPY, FIRST_COPY_WHILE_SERVING, NEW_CLUSTER } from './rows/first-copy.js';
import { GROWTH, REPLACEMENT } from './rows/members.js';
import { REMOVAL } from './rows/removal.js';
import { PATH_CHANGE, PATTERN_CHANGE, UPGRADE } from './rows/rolling-restarts.js';

/** A test in another cell or file, by its path in `test` and its title. */
interface OtherTest {
  readonly file: string;
  readonly title: string;
}

/** A cell that does not run has a test that includes it, or a reason why it cannot occur. */
type Exception = OtherTest | { readonly impossible: string };

interface Row {
  readonly procedure: Procedure;
  /** The number of nodes at the beginning; three by default. */
  readonly nodes?: number;
  readonly has_tiebreaker?: true;
  readonly skip?: SkipReason;
  readonly except?: Readonly<Partial<Record<Condition, Exception>>>;
}

const PAIR = { nodes: 2, has_tiebreaker: true, skip: lacks('minio', MINIO !== undefined) } as const;

/** That cell removes paxosd twice, and makes a first copy of what each removal has left. */
const SECOND_NEW_CLUSTER: OtherTest = {
  file: 'system/procedures/procedures',
  title: `a new cluster on an earlier cluster's files, ${CONDITIONS.repeated}`,
};

const UPGRADE_UNDER_LOAD: OtherTest = {
  file: 'system/faults/releases',
  title: 'preserves all acknowledged writes under load, with a failover at each stage',
};

const TABLE: Readonly<Record<string, Row>> = {
  'the first copy of a stopped program': {
    procedure: FIRST_COPY,
    except: { repeated: SECOND_NEW_CLUSTER },
  },
  'the first copy of a running program': { procedure: FIRST_COPY_WHILE_SERVING },
  "a new cluster on an earlier cluster's files": { procedure: NEW_CLUSTER },
  'a change of the ignore patterns': { procedure: PATTERN_CHANGE },
  "a change of the directory's path": { procedure: PATH_CHANGE },
  'an export and an import': { procedure: EXPORT_AND_IMPORT },
  'a one-off backup': { procedure: ONE_OFF_BACKUP },
  'a restore of the latest state and with --at': { procedure: RESTORE },
  'a restore with --restore-if-empty': {
    procedure: RESTORE_IF_EMPTY,
    nodes: 1,
    except: { election: { impossible: 'the flag is only for a single node, which has no other candidate' } },
  },
  'a recovery': { procedure: RECOVERY },
  'the replacement of a member': { procedure: REPLACEMENT },
  'the growth from one machine to three': { procedure: GROWTH, nodes: 1 },
  'a rolling upgrade': {
    procedure: UPGRADE,
    skip: lacks('the Git history', HAS_RELEASES),
    except: { load: UPGRADE_UNDER_LOAD },
  },
  'the removal of paxosd': { procedure: REMOVAL, except: { repeated: SECOND_NEW_CLUSTER } },
  'a one-off backup of a pair': { procedure: ONE_OFF_BACKUP, ...PAIR },
  'a restore of a pair': { procedure: RESTORE, ...PAIR },
  'a recovery of a pair': { procedure: RECOVERY, ...PAIR },
  'the replacement of a member of a pair': { procedure: REPLACEMENT, ...PAIR },
  'the growth from one machine to a pair': { procedure: GROWTH, ...PAIR, nodes: 1 },
};

describe('procedures that choose a source', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  let minio: Minio | undefined;
  after(() => minio?.stop());

  async function newSite({ nodes = 3, has_tiebreaker }: Row, name: string): Promise<Site> {
    const all = await cluster({ nodes, starting: [], default_times: true, env: S3_ENV });
    const machines = await FilesMachine.on(all);
    if (has_tiebreaker !== true) return new Site(all, machines, undefined);
    minio ??= await Minio.start();
    return new Site(all, machines, minio.url(name.replaceAll(/\W+/g, '-')));
  }

  for (const [name, row] of Object.entries(TABLE)) {
    for (const [condition, description] of Object.entries(CONDITIONS) as [Condition, string][]) {
      const title = `${name}, ${description}`;
      if (row.except?.[condition] !== undefined) continue;
      itSlowUnless(lacksPrograms('python3', 'sqlite3') ?? row.skip)(title, async () => {
        await new Trial(await newSite(row, title), condition).perform(row.procedure);
      });
    }
  }

  it('name only tests that exist for the cells that do not run', async () => {
    const exceptions = Object.values(TABLE).flatMap(({ except = {} }) => Object.values(except));
    const named = exceptions.filter((exception) => 'title' in exception);
    const tests = await declaredTests(named.map(({ file }) => compiledPath(file)));
    const exists = ({ file, title }: OtherTest): boolean =>
      tests.some((test) => test.file.endsWith(compiledPath(file)) && test.title.includes(title));
    expect(named.filter((test) => !exists(test))).to.deep.equal([]);
  });
});
