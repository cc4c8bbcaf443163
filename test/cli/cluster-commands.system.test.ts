import { expect } from 'chai';
import { nodeOptions } from '../../src/cli/config/config-flag.js';
import { createProgram } from '../../src/cli/program.js';
import {
  accessKeyText,
  parseBackupRequest,
  storeRefusal,
  withCredentials,
} from '../../src/cli/setup/remote/backup.js';
import { editSettings } from '../../src/cli/setup/remote/config-edit.js';
import { parseLogin } from '../../src/cli/setup/remote/logins.js';
import { managedNode } from '../../src/cli/setup/remote/node-update.js';
import { whyNotCurrent } from '../../src/cli/setup/remote/removal-proof.js';
import { isCommitted, listenersIn } from '../../src/cli/setup/remote/removal.js';
import {
  addressEdits,
  parseReplacement,
  planReplacement,
  withEdits,
} from '../../src/cli/setup/remote/replacement.js';
import {
  editsFor,
  parseEdits,
  patternObstacles,
  reversalFlags,
} from '../../src/cli/setup/remote/settings.js';
import { valuesIn, type RemoteNode } from '../../src/cli/setup/remote/remote-node.js';
import type { MemberList, MemberStatus } from '../../src/cluster/members/member-list.js';
import { run } from './support.js';

/** test/system/package/cluster-commands.test.ts runs the commands on machines with systemd and sshd. */

const mapOf = (values: Record<string, string[]>): Map<string, string[]> => new Map(Object.entries(values));

describe('the commands for a whole cluster', function () {
  this.timeout(60_000);

  describe('edit a configuration', () => {
    const TEXT = `# About the file.

# The program.
run: python3 notes.py # Needs Python.
pre-start: migrate # unless set again
keep_ignore:
  - cache # Rebuilt at the start.
  - tmp

# A weak machine.
last-resort: true
`;

    it('without losing another setting or a comment', async () => {
      const edits = mapOf({
        run: ['a: "b" # c'],
        'keep-ignore': [],
        front: ['[::]:80=8000', '22=2222'],
        'pre-start': ['true'],
      });
      const text = await editSettings(TEXT, edits);
      edits.delete('keep-ignore');
      expect(await valuesIn(text, '')).to.eql(new Map([...edits, ['last-resort', ['true']]]));
      expect(text.match(/# [A-Z].*/g)).to.have.members(TEXT.match(/# [A-Z].*/g)!);
      expect(text).to.include('# A weak machine.\nlast-resort: true\n').and.not.include('unless set again');
    });

    it('and retain the comment of a last setting that they remove', async () => {
      expect(await editSettings(TEXT, mapOf({ 'last-resort': [] })))
        .to.include('# A weak machine.')
        .and.not.include('last-resort');
    });

    it('in every form that a node accepts', async () => {
      const forms = [
        'idle-ms: &time 5000\nstop-timeout-ms: *time # The same.\n',
        'idle-ms: [&time 5000]\nkeep-ignore: [a, *time]\n',
        'idle-ms: 5000\rrun: shop\r',
        '\uFEFFidle-ms: 5000\r\r\nrun: shop\r\r\n',
        'idle-ms: 5000\nrun: "shop \\ \n  --fast"\n',
      ];
      for (const text of forms) {
        const edits = mapOf({ 'idle-ms': ['1'] });
        const expected = new Map([...(await valuesIn(text, '')), ...edits]);
        expect(await valuesIn(await editSettings(text, edits), ''), text).to.eql(expected);
      }
    });

    it('and find the flags that revert that, unless the machines had different values', () => {
      const edits = mapOf({ 'idle-ms': ['1'], front: [], 'log-format': ['json'] });
      const earlier = mapOf({ front: ['80=1', '22=2'], 'log-format': ['json'] });
      expect(reversalFlags([edits, earlier, earlier], edits)?.join(' ')).to.equal(
        '--unset idle-ms --set front=80=1 --set front=22=2',
      );
      expect(reversalFlags([earlier, mapOf({ 'idle-ms': ['2'] })], edits)).to.equal(undefined);
    });

    it('and give a witness no setting with which it would refuse to start', () => {
      const edits = mapOf({ run: ['./notes 2'], 'front-mode': ['http'], 'idle-ms': ['1'], 'health-url': [] });
      const witness = mapOf({ witness: ['true'] });
      expect([...editsFor(witness, edits).keys()]).to.eql(['idle-ms', 'health-url']);
      expect(editsFor(mapOf({ witness: ['false'] }), edits)).to.equal(edits);
      const mode = mapOf({ 'front-mode': ['http'] });
      expect(reversalFlags([mapOf({ 'front-mode': ['tcp'] }), witness], mode)).to.eql([
        '--set',
        'front-mode=tcp',
      ]);
    });

    it('only if it lacks the values', async () => {
      expect(await editSettings(TEXT, mapOf({ 'keep-ignore': ['cache', 'tmp'], absent: [] }))).to.equal(TEXT);
    });
  });

  it('refuse a setting that is unknown, invalid, or not for all machines', () => {
    const options = nodeOptions(createProgram());
    for (const [assignments, removals, message] of [
      [['idle'], [], 'expected SETTING=VALUE'],
      [['idle-m=1'], [], 'did you mean idle-ms'],
      [[], ['idle-m'], 'did you mean idle-ms'],
      [['idle-ms=soon'], [], 'is invalid'],
      [['run=a', 'run=b'], [], 'run'],
      [['run=a'], ['run'], 'also in --unset'],
      [['last-resort=true'], [], 'describes one machine'],
      [['keep=/srv/other/'], [], 'Moving the directory'],
      [[], ['key'], 'reject each other'],
      [[], ['http'], 'needs it'],
    ] as const) {
      expect(() => parseEdits(assignments, removals, options)).to.throw(message);
    }
    const edits = parseEdits(['keep-ignore=a', 'keep-ignore=b=c'], ['http-requests'], options);
    expect(edits).to.eql(mapOf({ 'keep-ignore': ['a', 'b=c'], 'http-requests': [] }));
    expect(patternObstacles(mapOf({ 'keep-ignore': ['a'] }), edits)).to.eql([]);
    expect(patternObstacles(mapOf({ 'keep-ignore': ['d'] }), edits)).to.have.length(1);
  });

  it('refuse flags that do not belong together, and a host that ssh would take for an option', async () => {
    expect((await run('setup', 'shop', '--undo', '--set', 'idle-ms=1')).stderr).to.include(
      'cannot be used with',
    );
    expect((await run('setup', 'shop', '--export', '--ssh', 'a')).stderr).to.include(
      'only to the whole cluster',
    );
    expect(() => parseLogin('-v')).to.throw('expected HOST');
    expect(parseLogin('admin@db-1')).to.eql({ user: 'admin', host: 'db-1', others: [] });
    expect(() => parseLogin('db1,-v')).to.throw('expected HOST');
  });

  it("replace only the credentials in a node's variables", () => {
    const env = { PAXOSD_S3_ACCESS_KEY_ID: 'id', PAXOSD_S3_SECRET_ACCESS_KEY: 'a$b' };
    const credentials = parseBackupRequest('s3://bucket/shop', env).credentials!;
    const text = withCredentials('PAXOSD_S3_SESSION_TOKEN=old\nMODE=test', credentials);
    expect(text).to.equal('MODE=test\nPAXOSD_S3_ACCESS_KEY_ID="id"\nPAXOSD_S3_SECRET_ACCESS_KEY="a\\$b"\n');
    expect(withCredentials(text, credentials)).to.equal(text);
    expect(() => parseBackupRequest('s3://bucket/shop', { PAXOSD_S3_ACCESS_KEY_ID: 'id' })).to.throw(
      'set both',
    );
    expect(() => parseBackupRequest('/mnt/backup', env)).to.throw('expected s3://');
  });

  it('blame the access key only if the store has rejected it', () => {
    expect(storeRefusal('HTTP 403 SignatureDoesNotMatch')).to.include('rejects the access key');
    expect(storeRefusal('HTTP 404 NoSuchBucket')).to.include('NoSuchBucket').and.not.include('access key');
    expect(storeRefusal('the backup is empty')).to.equal(undefined);
  });

  it('say if the access key stays, and that sudo may have removed the new one', () => {
    const request = parseBackupRequest('s3://bucket/shop', {});
    expect(accessKeyText(request, false, {}))
      .to.include('NOT CHANGED')
      .and.not.include('sudo');
    expect(accessKeyText(request, false, { SUDO_USER: 'admin' })).to.include(
      '--preserve-env=PAXOSD_S3_ACCESS_KEY_ID,PAXOSD_S3_SECRET_ACCESS_KEY',
    );
  });

  it('recognize a restored service that listens only on loopback', () => {
    const addresses = ['0100007F', `${'0'.repeat(24)}01000000`, '00000000', '7F00000A', '0'.repeat(32)];
    const tables = addresses.map((address, i) => `  ${i}: ${address}:1F40 00000000:0000 0A 0\n`).join('');
    expect(listenersIn(tables).map(({ is_loopback }) => is_loopback)).to.eql([
      true,
      true,
      false,
      false,
      false,
    ]);
  });

  describe('replace a member', () => {
    const LOST = { address: 'b:7001', presence: 'silent' } as const;
    const plan = (text: string, has_data: boolean, ...others: Partial<MemberStatus>[]): unknown => {
      const members = [{ address: 'a:7001' }, ...others].map((member, i) => ({
        id: i + 1,
        role: 'voter',
        presence: 'here',
        ...member,
      }));
      const result = planReplacement(
        { leader: 1, members } as unknown as MemberList,
        parseReplacement(text),
        has_data,
      );
      return typeof result === 'string' ? result : [result.lost?.id, result.address];
    };

    it('that is lost, even if a pair has demoted it', () => {
      expect(plan('b=c', false, LOST)).to.eql([2, 'c:7001']);
      expect(plan('b', false, { ...LOST, role: 'joining', demoted: true })).to.eql([2, 'b:7001']);
    });

    it('only once', () => {
      expect(plan('b', false, LOST, { address: 'b:7001', role: 'joining' })).to.eql([undefined, 'b:7001']);
      expect(plan('b=c', true, { address: 'c:7001' })).to.eql([undefined, 'c:7001']);
    });

    it('but none that runs or has its disk', () => {
      expect(plan('b=c', false, { address: 'b:7001' })).to.include('is running');
      expect(plan('a=c', false, { address: 'c:7001', role: 'joining' })).to.include('is running');
      expect(plan('b', false, { ...LOST, witness: true })).to.include('is a witness');
      expect(plan('b', true, LOST)).to.include('has the data directory');
      expect(plan('b=a', true, LOST)).to.include('already has a member');
      expect(plan('x', false, LOST)).to.include('No member is at x');
      expect(() => parseReplacement('b:7001')).to.throw('without ports');
    });

    it('whose name no longer resolves, because the new machine is checked with the new addresses', async () => {
      const files = ['/etc/a.yaml', '/etc/other'].map((path) => ({ path, text: 'join: a:7001,b:7001\n' }));
      const edited = await withEdits(JSON.stringify({ files }), '/etc/a.yaml', mapOf({ join: ['c:7001'] }));
      expect(JSON.parse(edited)).to.eql({
        files: [{ path: '/etc/a.yaml', text: 'join: c:7001\n' }, files[1]],
      });
    });

    it('also in the address of the proxy', () => {
      const values = mapOf({ join: ['a:7001,b:7001'], front: ['b:80=80', 'bb:22=22'] });
      expect(addressEdits(values, parseReplacement('b=c'), 'c:7001')).to.eql(
        mapOf({ join: ['a:7001', 'c:7001'], front: ['c:80=80', 'bb:22=22'] }),
      );
    });
  });

  it("take a primary's files as current only after its orderly stop in the last epoch", () => {
    const doubt = (marker: string | undefined, ...files: (string | undefined)[]): string | undefined =>
      whyNotCurrent(
        2,
        { marker, has_rebooted: false },
        files.map((epoch_file) => ({ host: 'a', epoch_file })),
      );
    const stopped = '{"state":"stopped","epoch":2}';
    expect(doubt(stopped, '{"epoch":2}', '{"epoch":1}')).to.equal(undefined);
    expect(doubt(stopped, '{"epoch":2}', '{"epoch":3}')).to.include('has moved');
    for (const file of [undefined, '', 'null', '{}']) expect(doubt(stopped, file)).to.include('no record');
    for (const marker of [undefined, '', stopped.replace('2', '1'), stopped.replace('stopped', 'running')]) {
      expect(doubt(marker, '{"epoch":2}')).to.include('orderly stop');
    }
    expect(whyNotCurrent(2, { marker: stopped, has_rebooted: true }, [])).to.include('has restarted');
  });

  it('take a removal as committed only if the data directory is in its destination', async () => {
    const check = (...present: string[]): Promise<unknown> => {
      const read = (file: string) => Promise.resolve(present.includes(file) ? '{}' : undefined);
      return isCommitted('shop', { primary: 'a', destination: '/undone' }, { read }).catch(String);
    };
    expect(await check('/var/lib/paxosd-shop/identity.json')).to.equal(false);
    expect(await check('/undone/paxosd-shop/identity.json')).to.equal(true);
    expect(await check()).to.include('its files may be outdated');
  });

  it('wait for a switchover as long as for any other step', async () => {
    const attempt = (script: string) => Promise.resolve({ code: 1, stdout: '', stderr: script });
    const node = { name: 'shop', shell: { attempt } } as unknown as RemoteNode;
    expect(await managedNode(node, 500_000).moveProgram()).to.include('move-program --timeout-ms 500000');
  });
});
