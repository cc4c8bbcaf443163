import { expect } from 'chai';
import {
  BREAKS_NODE,
  BREAKS_PROGRAM,
  CONFIG,
  ENVIRONMENT,
  ModelCluster,
  writing,
  type Machine,
} from './cluster.js';

const EDIT = '# By hand.\n';

function filesOf({ nodes }: ModelCluster): Record<string, string>[] {
  return nodes.map(({ files }) => Object.fromEntries(files));
}

function edit({ files }: Machine, path = CONFIG): void {
  files.set(path, `${files.get(path) ?? ''}${EDIT}`);
}

describe('the rollback of a change to all machines', () => {
  let cluster: ModelCluster;
  /** The machine that restarts first. */
  let replica: Machine;

  beforeEach(() => {
    cluster = new ModelCluster(3);
    replica = cluster.nodes[1]!;
  });

  /** Runs `action` once, after the next restart of `replica`. */
  function afterRestart(action: () => void): void {
    cluster.afterRequest = (machine, kind) => {
      if (machine !== replica || kind !== 'restart') return;
      cluster.afterRequest = () => undefined;
      action();
    };
  }

  async function interrupt(config: string): Promise<void> {
    afterRestart(() => {
      throw new Error('killed');
    });
    expect(await cluster.run(writing({ [CONFIG]: config }))).to.equal('killed');
  }

  for (const fault of [BREAKS_NODE, BREAKS_PROGRAM]) {
    for (const earlier of [undefined, 'the earlier credentials']) {
      it(`leaves ${earlier ?? 'no credentials'} after a change that ${fault.replace('-', ' the ')}`, async () => {
        if (earlier !== undefined) await cluster.run(writing({ [ENVIRONMENT]: earlier }));
        const before = filesOf(cluster);
        const error = await cluster.run(writing({ [ENVIRONMENT]: 'new credentials', [CONFIG]: fault }));
        expect(error).to.include('earlier configuration');
        expect(filesOf(cluster)).to.eql(before);
        expect(cluster.nodes.map(({ can_run_program }) => can_run_program)).to.eql([true, true, true]);
      });
    }
  }

  it('keeps a backup key', async () => {
    const key = { path: '/key', before: undefined, after: 'key', mode: 0o600, is_permanent: true } as const;
    await cluster.run((machine) => ({ files: [key, ...machine.change(CONFIG, BREAKS_NODE)] }));
    expect(Object.fromEntries(replica.files)).to.eql({ [CONFIG]: 'run: notes\n', '/key': 'key' });
  });

  it('returns to the files from before an interrupted change', async () => {
    const before = filesOf(cluster);
    for (const repeated of [BREAKS_NODE, `${BREAKS_NODE} again`]) {
      await interrupt(BREAKS_NODE);
      expect(await cluster.run(writing({ [CONFIG]: repeated }))).to.include('and its node is ready');
      expect(filesOf(cluster)).to.eql(before);
    }
  });

  it('keeps an edit that was made after an interruption', async () => {
    await interrupt('idle-ms: 1\n');
    edit(replica);
    cluster.pass(60_000);
    expect(await cluster.run(writing({ [CONFIG]: BREAKS_NODE }))).to.include('and its node is ready');
    expect(Object.fromEntries(replica.files)).to.eql({ [CONFIG]: `idle-ms: 1\n${EDIT}` });
  });

  it('keeps an edit that was made while the node started, and the files that it may depend on', async () => {
    afterRestart(() => edit(replica));
    const error = await cluster.run(writing({ [ENVIRONMENT]: 'new credentials', [CONFIG]: BREAKS_NODE }));
    expect(error).to.include(`10.0.0.2 was not restored, because ${CONFIG} was edited meanwhile`);
    expect(replica.files.get(CONFIG)).to.equal(BREAKS_NODE + EDIT);
    expect(replica.files.get(ENVIRONMENT)).to.equal('new credentials');
    expect(replica.files.get(replica.record_path)).to.include('run: notes');
  });

  it('keeps an edit on one machine, and restores the other, if the program does not start', async () => {
    afterRestart(() => edit(replica));
    expect(await cluster.run(writing({ [CONFIG]: BREAKS_PROGRAM })))
      .to.include('10.0.0.2 keeps the change')
      .and.include('was restored on 10.0.0.3');
    expect(filesOf(cluster).map((files) => files[CONFIG])).to.eql([
      'run: notes\n',
      BREAKS_PROGRAM + EDIT,
      'run: notes\n',
    ]);
  });

  it('does not replace credentials that were edited after the plan', async () => {
    const last = cluster.nodes[0]!;
    afterRestart(() => edit(last, ENVIRONMENT));
    expect(await cluster.run(writing({ [ENVIRONMENT]: 'new credentials' }))).to.include(
      `${ENVIRONMENT} was edited meanwhile`,
    );
    expect(last.files.get(ENVIRONMENT)).to.equal(EDIT);
  });

  it('names the remedy for the machines that an interrupted command has changed', async () => {
    const command = writing({ [CONFIG]: BREAKS_PROGRAM });
    cluster.afterRequest = (_, kind) => {
      if (kind === 'move') throw new Error('killed');
    };
    await cluster.run(command);
    cluster.afterRequest = () => undefined;
    expect(await cluster.run(command)).to.include('set the earlier values again');
    expect(await cluster.run(writing({ [CONFIG]: 'run: notes\n' }))).to.equal(undefined);
    expect(cluster.nodes.map(({ can_run_program }) => can_run_program)).to.eql([true, true, true]);
  });

  it('refuses a record that it cannot read', async () => {
    replica.files.set(replica.record_path, '{}');
    expect(await cluster.run(() => undefined)).to.include('is not the record of an update');
    expect(replica.restarts).to.equal(0);
  });
});
