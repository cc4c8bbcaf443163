import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import type { StartFlags } from '../../src/cli/commands/start.js';
import { caveatsOf } from '../../src/cli/derive/caveats.js';
import { classifyEnvironmentFiles, unknownKeepWarning } from '../../src/cli/derive/environment-files.js';
import { privilegedPrefix } from '../../src/cli/derive/environment.js';
import { factsOf } from '../../src/cli/derive/file-facts.js';
import { serviceOf, type Service } from '../../src/cli/derive/service.js';
import type { FileFacts } from '../../src/cli/derive/unit.js';
import { installationOfService, type Installation } from '../../src/cli/setup/installation.js';
import { differenceObstacle } from '../../src/cli/setup/program-files.js';
import { decodeInstallation, encodeInstallation, previewInstallation } from '../../src/cli/setup/transfer.js';
import { itUnless, lacksRoot } from '../support/skipping.js';
import { MAIN, unitWith } from './services.js';
import { useSandbox } from './support.js';

/** test/system/package/setup-conditions.test.ts runs such units under systemd, on two machines. */

const KEEP = '/var/lib/shop';
const WRITABLE = { is_writable: true };

/** `commands` are the scripts of unprivileged `ExecStartPre` commands. */
function serviceWith(
  files: Readonly<Record<string, Partial<FileFacts>>>,
  commands: readonly string[] = [],
  properties: Readonly<Record<string, string>> = {},
): Service {
  const EnvironmentFiles = Object.keys(files)
    .map((file) => `${file.replace(/^-/, '')} (ignore_errors=${file.startsWith('-') ? 'yes' : 'no'})`)
    .join('\n');
  const unit = unitWith({ User: 'shop', EnvironmentFile: 'x', ExecStartPre: 'x', ...properties });
  const flags = { ignores_failure: false, expands_variables: true, is_privileged: false };
  const facts = { is_readable: true, is_writable: false, names: [] };
  return serviceOf(MAIN, {
    ...unit,
    properties: { ...unit.properties, EnvironmentFiles },
    start_pre: commands.map((script) => ({ ...flags, words: ['/bin/sh', '-c', script] })),
    file_facts: new Map(Object.entries(files).map(([file, more]) => [file, { ...facts, ...more }])),
  });
}

describe('the environment files of a service', () => {
  const { path } = useSandbox();
  const classify = (...args: Parameters<typeof serviceWith>): ReturnType<typeof classifyEnvironmentFiles> =>
    classifyEnvironmentFiles(serviceWith(...args), KEEP);

  function install(service: Service, omit: string[] = []): Promise<Installation> {
    mkdirSync(path('data'), { recursive: true });
    const join = [{ address: '10.0.0.1', port: '7001' }];
    const settings = [{ name: 'front-mode', value: ['tcp'], evidence: '' }];
    return installationOfService(service, { join, keep: path('data'), settings, proxy_ports: [], omit });
  }

  it('are read by the primary if they are replicated, or if a command may write them', () => {
    const files = { '/etc/shop': {}, [`${KEEP}/.env`]: {}, '-/run/shop/env': WRITABLE };
    expect(classify(files, ['generate'])).to.eql({
      early: ['/etc/shop'],
      late: [`${KEEP}/.env`, '-/run/shop/env'],
      replicated: [`${KEEP}/.env`],
      doubtful: [],
      problem: undefined,
    });
    expect(classify(files).late).to.eql([`${KEEP}/.env`]);
  });

  it('stay with systemd if the node could not read them', () => {
    const files = { [`${KEEP}/.env`]: { is_readable: false }, '-/home/shop/env': WRITABLE };
    expect(classify(files, ['migrate'], { ProtectHome: 'yes' }).early).to.eql(Object.keys(files));
  });

  it('are judged by the target of a link', () => {
    mkdirSync(path('data'));
    symlinkSync(path('data/real'), path('into'));
    symlinkSync(path('outside'), path('data/out'));
    const service = serviceWith({ [path('data/out')]: {}, [path('into')]: {} });
    expect(classifyEnvironmentFiles(service, path('data'))).to.deep.include({
      early: [path('outside')],
      late: [path('into')],
    });
  });

  it('need a decision only if the variables could differ', () => {
    const own = { [`${KEEP}/.env`]: { names: ['A'] } };
    const generated = { '-/run/shop/env': WRITABLE };
    expect(classify({ [`${KEEP}/*.env`]: {} }).problem).to.include('has a wildcard');
    expect(classify({ ...own, '/etc/shop': { names: ['A'] } }).problem).to.include('sets A');
    expect(classify(own, [], { UnsetEnvironment: 'A' }).problem).to.include('sets A');
    expect(classify(generated, ['generate', 'migrate']).problem).to.include('for the next');
    expect(classify({ '/etc/shop': { names: ['A'] }, ...own }).problem).to.equal(undefined);
    expect(classify({ ...own, '/etc/shop': { names: ['B'] } }).problem).to.equal(undefined);
    expect(classify(generated, ['migrate', 'generate > /run/shop/env']).problem).to.equal(undefined);
    expect(classify({ '/etc/shop': WRITABLE }, ['check', 'migrate']).problem).to.equal(undefined);
  });

  it('need no decision merely because a command has the permission to write them', () => {
    const defaults = { '/etc/shop': { ...WRITABLE, names: ['A'] } };
    const overridden = { ...defaults, '-/etc/shop.d/*.env': { ...WRITABLE, names: ['A'] } };
    expect(classify(overridden, ['mkdir'])).to.deep.include({
      early: Object.keys(overridden),
      doubtful: ['/etc/shop'],
      problem: undefined,
    });
    const chain = { '/etc/first': { ...WRITABLE, names: ['A'] }, ...overridden };
    expect(classify(chain, ['mkdir'])).to.deep.include({ late: [], problem: undefined });
    expect(classify(defaults, ['test -f /etc/shop', 'mkdir']).problem).to.equal(undefined);
  });

  it('keep a privileged command from running on a replica that lacks a required one', () => {
    const prefix = privilegedPrefix(serviceWith({ [`${KEEP}/.env`]: {}, [`-${KEEP}/local`]: {} }), KEEP);
    expect(prefix).to.include(`--property=EnvironmentFile=${KEEP}/.env`);
    expect(prefix.filter((word) => word.includes('Condition'))).to.eql([
      `--property=ConditionPathExists=${KEEP}/.env`,
    ]);
  });

  it('stop the set-up until that decision, and never keep a new replica from starting', async () => {
    const service = serviceWith({ [path('data/*.env')]: {} });
    expect(await install(service).catch(String)).to.match(/--omit\s+EnvironmentFile/);
    const { files } = await install(service, ['EnvironmentFile']);
    expect(files[1]!.text).to.include(`EnvironmentFile=-${path('data/*.env')}`);
  });

  it('become a setting of the node', async () => {
    const installation = await install(serviceWith({ [`-${path('data/.env')}`]: {} }));
    expect(installation.files[0]!.text).to.include(`environment-file: ["-${path('data/.env')}"]`);
    expect(installation.files[1]!.text).not.to.include('EnvironmentFile');
  });

  it('are inspected for their variables, also behind a wildcard', async () => {
    writeFileSync(path('a b.env'), 'A=1\n');
    writeFileSync(path('c.env'), 'C=1\n');
    expect((await factsOf(`-${path('*.env')}`, {})).names).to.eql(['A', 'C']);
    expect(await factsOf('-/etc/absent/env', { User: 'nobody' })).to.include({ is_writable: false });
  });

  it('are compared on a joining machine if the replication ignores them', async () => {
    const installation = await install(serviceWith({}));
    const environmentFile = [path('data/local.env'), path('data/.env')];
    for (const file of environmentFile) writeFileSync(file, 'A=1\n');
    const flags: StartFlags = {
      dataDir: path('node'),
      keep: [`${path('data')}/`],
      keepIgnore: ['local.env'],
      environmentFile,
    };
    const { digests = {} } = await previewInstallation(installation, flags);
    expect(Object.keys(digests)).to.eql([path('data/local.env')]);
  });

  itUnless(lacksRoot())('are compared in /run, unless pre-start may write them', async () => {
    const directory = mkdtempSync('/run/paxosd-test-');
    try {
      const file = `${directory}/env`;
      writeFileSync(file, 'A=1\n');
      const installation = await install(serviceWith({}));
      const flags: StartFlags = { dataDir: path('node'), environmentFile: [file] };
      const { digests = {}, required_files } = await previewInstallation(installation, flags);
      expect(Object.keys(digests)).to.eql([file]);
      expect(required_files).to.eql([]);
      const generated = await previewInstallation(installation, { ...flags, preStart: '/bin/true' });
      expect(generated.digests).not.to.have.property(file);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  it('cause a warning if the replicated directory is unknown, and may contain them', () => {
    expect(unknownKeepWarning(serviceWith({ [`-${KEEP}/.env`]: {} }))).to.include(`contains ${KEEP}/.env,`);
    expect(unknownKeepWarning(serviceWith({}))).to.equal(undefined);
  });

  it('are compared on a joining machine, like the files that the command names', async () => {
    for (const name of ['optional', 'needed', 'shop.conf']) writeFileSync(path(name), 'A=1\n');
    const service = serviceWith({ [`-${path('optional')}`]: {}, [path('need*')]: {}, '-/etc/absent': {} });
    const flags = { run: `shop --config=${path('shop.conf')}` } as StartFlags;
    const exported = encodeInstallation(await previewInstallation(await install(service), flags));
    const { digests = {}, required_files } = decodeInstallation('shop', exported);
    expect(required_files).to.eql([path('shop.conf'), path('needed')]);
    expect(await differenceObstacle(digests)).to.equal(undefined);
    rmSync(path('optional'));
    writeFileSync(path('shop.conf'), 'the default of the package');
    expect(await differenceObstacle(digests)).to.include(
      `${path('shop.conf')} has other contents, ${path('optional')} is missing.`,
    );
  });
});

describe('a specifier for the machine', () => {
  it('is named among the points to check', () => {
    const caveats = (ExecStart: string): string =>
      caveatsOf(serviceOf(MAIN, unitWith({ ExecStart, Description: '%m' })), KEEP).join('\n');
    expect(caveats('/bin/shop --name %H')).to.include('after a reboot: %H in ExecStart.');
    expect(caveats('/bin/shop %%H %t')).not.to.include('specifiers');
  });
});
