import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { readSettings, settingsIn } from '../../src/cli/config/config-file.js';
import { nodeConfig, openDecisions } from '../../src/cli/derive/node-config.js';
import { overrideFile } from '../../src/cli/derive/override.js';
import { serviceOf, type Service } from '../../src/cli/derive/service.js';
import { undecidedSettings } from '../../src/cli/derive/unit-settings.js';
import { assignmentsIn } from '../../src/cli/derive/unit-file.js';
import type { Unit, UnitCommand } from '../../src/cli/derive/unit.js';
import { splitWords } from '../../src/process/shell-words.js';
import { MAIN, unitWith } from './services.js';
import { useSandbox } from './support.js';

const KEEP = '/var/lib/shop';

function serviceWith(text: string, more: Partial<Unit> = {}): Service {
  const assignments = assignmentsIn(text, more.id ?? 'shop.service');
  return serviceOf(MAIN, { ...unitWith({ User: 'shop' }), assignments, ...more });
}

function command(words: string[], flags: Partial<UnitCommand> = {}): UnitCommand {
  return { words, ignores_failure: false, expands_variables: true, is_privileged: false, ...flags };
}

const preparedBy = (...start_pre: UnitCommand[]): Service => serviceWith('ExecStartPre=x', { start_pre });
const undecided = (service: Service): string[] => undecidedSettings(service, KEEP).map(({ name }) => name);

describe('the settings of a unit in config derive', () => {
  const { path } = useSandbox();

  async function configOf(service: Service): ReturnType<typeof nodeConfig> {
    const data = { chosen: { path: path(), evidence: '' }, candidates: [] };
    const config = await nodeConfig(service, data, [{ address: '::1', port: '7001' }], false);
    writeFileSync(path('node.yaml'), config.text);
    return config;
  }

  it('run ExecStartPre before each start, with its failures and variables as under systemd', async () => {
    const { shown } = await configOf(
      preparedBy(
        command(['/bin/false'], { ignores_failure: true }),
        command(['printf', '[%s]', "it's hunter2", '', '$WORDS', 'a${WORDS}', '$$WORDS', 'a$WORDS']),
        command(['printf', '[%s]', '$WORDS'], { expands_variables: false }),
        command(['/bin/sh', '-c', 'exit $$0', '${CODE}']),
        command(['printf', 'last']),
      ),
    );
    expect(shown).not.to.include('hunter2');
    const setting = (await readSettings(path('node.yaml'))).find(({ name }) => name === 'pre-start');
    const [program = '', ...args] = splitWords(setting!.values[0]!.text);
    const runWith = (CODE: string): string =>
      execFileSync(program, args, { env: { WORDS: '* b', CODE }, encoding: 'utf8' });
    expect(runWith('0')).to.equal("[it's hunter2][][*][b][a* b][$WORDS][a$WORDS][$WORDS]last");
    expect(() => runWith('1')).to.throw();
  });

  it('evaluate the variables after a privileged ExecStartPre, which may write their file', () => {
    const start_pre = [command(['/bin/fetch-config'], { is_privileged: true })];
    const { properties } = unitWith({ User: 'shop', EnvironmentFiles: '/run/shop.env (ignore_errors=yes)' });
    const { text } = overrideFile(serviceWith('ExecStartPre=x', { start_pre, properties }), KEEP);
    expect(text).to.match(/fetch-config[^]*env -0/);
  });

  it("keep a privileged ExecStartPre in the node's unit", () => {
    const install = ['/bin/install', '-d', '/run/100% hunter2'];
    const start_pre = [command(install)];
    for (const service of [
      preparedBy(command(install, { is_privileged: true })),
      serviceWith('PermissionsStartOnly=true\nExecStartPre=x', { start_pre }),
      // The unit starts as root, and the program changes its user.
      serviceWith('ExecStartPre=x', { start_pre, properties: { Type: 'forking' } }),
    ]) {
      const { text, shown } = overrideFile(service, KEEP);
      expect(text).to.include('ExecStartPre=+/bin/install -d "/run/100%% hunter2"\n');
      expect(shown).not.to.include('hunter2');
      expect(undecided(service)).to.eql([]);
    }
  });

  it('copy dependencies, conditions, directories and raised limits', () => {
    const in_unit = ['Requires=db.service', 'After=db.service', 'AssertPathExists=/etc/shop/%I/%i.conf'];
    const in_service = ['RuntimeDirectory=%p', 'RuntimeDirectoryPreserve=yes', 'LimitMEMLOCK=infinity'];
    const service = serviceWith([...in_unit, ...in_service, 'LimitNPROC=1'].join('\n'), {
      id: 'shop@a-b.service',
      properties: { LimitNPROC: '1', Requires: 'db.service system.slice', Wants: 'linked.service' },
    });
    const [unit_section, service_section] = overrideFile(service, KEEP).text.split('[Service]');
    expect(unit_section).to.include(
      'Requires=db.service\nAfter=db.service\nAssertPathExists=/etc/shop/a/b/a-b.conf\nWants=linked.service\n',
    );
    expect(service_section)
      .to.include('RuntimeDirectory=shop\nRuntimeDirectoryPreserve=yes\nLimitMEMLOCK=infinity\n')
      .and.not.include('LimitNPROC');
    expect(undecided(service)).to.eql([]);
  });

  it("allow what the unit's filters allow", () => {
    expect(overrideFile(serviceWith('RestrictAddressFamilies=AF_PACKET'), KEEP).text).to.include(
      'RestrictAddressFamilies=\nRestrictAddressFamilies=AF_PACKET\nRestrictAddressFamilies=AF_INET ',
    );
  });

  for (const line of [
    'ExecStartPost=/bin/register',
    'ExecStopPost=/bin/rm /run/shop.sock',
    'ExecCondition=/bin/check',
    'LoadCredential=token:/etc/token',
    'BindPaths=/mnt/shop:/srv/shop',
    'StandardInput=file:/etc/shop',
    `ConditionPathExists=${KEEP}/db`,
    'RuntimeDirectory=%j',
    'SettingOfALaterRelease=yes',
  ]) {
    it(`require a decision on ${line}`, () => {
      const service = serviceWith(line);
      expect(undecided(service)).to.eql([line.split('=')[0]]);
      expect(overrideFile(service, KEEP).text).not.to.include(line);
    });
  }

  it('require a decision on a launcher, and on commands that cannot keep their order', () => {
    const forking = { properties: { Type: 'forking' }, command: ['/etc/init.d/shop', 'start'] };
    expect(undecided(serviceWith('ExecStart=x', forking))).to.eql(['ExecStart']);
    expect(undecided(serviceWith('ExecStart=x', { ...forking, command: ['/bin/sh'] }))).to.eql([]);
    const mixed = preparedBy(command(['/bin/a']), command(['/bin/b'], { is_privileged: true }));
    expect(undecided(mixed)).to.eql(['ExecStartPre']);
    expect(undecided(serviceWith('ExecStartPre=x', { start_pre: undefined }))).to.eql(['ExecStartPre']);
  });

  it('require no decision on a cancelled setting, or on one that the start does not depend on', () => {
    const text = 'ExecStartPost=/bin/a\nExecStartPost=\nExecReload=/bin/b\nMemoryMax=1G\nStandardInput=null';
    expect(undecided(serviceWith(text))).to.eql([]);
  });

  it('mark an open decision in a file that the node accepts, as scripts for 0.7.0 expect', async () => {
    const { missing, text } = await configOf(serviceWith('ExecStartPost=/bin/register'));
    expect((await readSettings(path('node.yaml')))[0]?.name).to.equal('run');
    expect(missing).to.eql([]);
    expect(openDecisions(text)).to.eql(['ExecStartPost']);
  });

  it('let a script for 0.7.0 add its own pre-start, but only one', async () => {
    const { text } = await configOf(preparedBy(command(['/bin/a'])));
    const own = 'pre-start: migrate\n';
    for (const edited of [text + own, own + text]) {
      const settings = (await settingsIn(Buffer.from(edited), 'node.yaml')).filter(
        ({ name }) => name === 'pre-start',
      );
      expect(settings.map(({ values }) => values[0]?.text)).to.eql(['migrate']);
    }
    expect(await settingsIn(Buffer.from(text + own + own), 'node.yaml').catch(String)).to.include(
      'is already set',
    );
  });
});
