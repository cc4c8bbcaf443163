import { expect } from 'chai';
import { guide } from './systems/guide.js';
import { buildPackages, describeSystems, prepare, useSite, type System } from './systems/systems.js';

/** Runs `paxosd setup` for an application, through interruptions and the obstacles that it must name. */

const NODES = '10.0.0.1:7001,10.0.0.2:7001,10.0.0.3:7001';
const CLIENT = `kvclient --as web.client ${NODES}`;

/** Takes the place of a program, and kills `paxosd setup` after the call that the file /root/last names. */
const INTERRUPTER = `#!/bin/bash
PATH=/usr/sbin:/usr/bin "\${0##*/}" "$@" || exit
if [[ -e /root/last && "\${0##*/} $*" = $(< /root/last)* ]]; then rm /root/last; kill -9 $PPID; fi`;

const INTERRUPTED_PROGRAMS = '/usr/local/bin/{useradd,chown,paxosd,systemctl}';

const blockInput = (protocol: string): string =>
  `nft 'add table inet test; add chain inet test input { type filter hook input priority 0; };
    add rule inet test input iifname host0 ${protocol} dport 7001 drop'`;

describeSystems('paxosd setup under systemd', () => {
  const site = useSite();
  let systems: [System, System, System];
  const create = (): string =>
    guide('--app', 'sh', ['guides/app-deploy'])
      .replace(' --all', '')
      .replace('python3', 'sh')
      .replace('.py', '.sh')
      .trim();
  const join = (): string => `${guide('--import -').replaceAll('notes', 'jobs').trim()} --yes`;
  const installApplication = 'mkdir -p /srv/jobs; echo "exec kvapp" > /srv/jobs/jobs.sh';

  before(async () => {
    await prepare('services.img');
    await buildPackages();
    const booted = await Promise.all([1, 2, 3].map((number) => site().boot(number, 'services.img')));
    systems = booted as typeof systems;
    await Promise.all(systems.map((system) => system.run('dpkg --install /mnt/cache/packages/*.deb')));
  });

  /** Resolves to the error of a command that must fail, without its line breaks. */
  async function errorOf(system: System, script: string): Promise<string> {
    const { code, stdout, stderr } = await system.attempt(script);
    expect(code, stdout).to.not.equal(0);
    return stderr.replaceAll(/\s+/g, ' ');
  }

  const expectUnchanged = (system: System): Promise<string> =>
    system.run('test ! -e /etc/paxosd; test ! -e /var/lib/paxosd-jobs; ! getent passwd jobs');

  it('changes nothing on the wrong machine, without the program, or without consent', async () => {
    const [first, second] = systems;
    expect(await errorOf(second, `${create()} --yes`)).to.include('use --import');
    expect(await errorOf(second, join())).to.include('the input is empty');
    expect(await errorOf(first, `${create().replace('sh ', './')} --yes`)).to.include('program is missing');
    await first.run(installApplication);
    expect(await errorOf(first, `setsid --wait ${create()}`)).to.include('Add --yes');
    const { stdout } = await first.attempt(`echo n | script --quiet --command "${create()}" /dev/null`);
    expect(stdout).to.include('useradd').and.include('was not confirmed');
    await Promise.all([first, second].map(expectUnchanged));
  });

  it('continues after it was killed at each step', async () => {
    const [first] = systems;
    await first.write('interrupter', INTERRUPTER);
    await first.run(`for path in ${INTERRUPTED_PROGRAMS}; do install interrupter $path; done`);
    for (const step of ['useradd', 'chown', 'paxosd init', 'systemctl enable']) {
      await first.run(`echo '${step}' > last; ! /usr/bin/${create()} --yes; test ! -e last`);
    }
    await first.run(`rm ${INTERRUPTED_PROGRAMS}`);
    const output = await first.run(`echo y | script --quiet --return --command "${create()}" /dev/null`);
    expect(output).to.include(join().replace(' --yes', ''));
    await first.run('paxosd key client web --role write > web.client');
    expect(await errorOf(first, `${CLIENT} put greeting hello`)).to.include('waiting for a second machine');
  });

  it('does not apply other flags to an existing configuration', async () => {
    const error = await errorOf(systems[0], `${create().replace('sh jobs.sh', 'kvapp')} --yes`);
    expect(error).to.include('its "app" differs');
  });

  it('names a missing script and a closed UDP port, and succeeds once they are fixed', async () => {
    const second = systems[1];
    expect(await errorOf(second, join())).to.include('/srv/jobs/jobs.sh is missing');
    await expectUnchanged(second);
    await second.run(`${installApplication}\n${blockInput('udp')}`);
    expect(await errorOf(second, join())).to.include('No UDP datagram arrives from 10.0.0.1:7001');
    expect(await second.run(`nft flush ruleset\n${join()}`)).to.include('This machine is member 2');
    await systems[0].run(`${CLIENT} put greeting hello`);
  });

  it('names a closed TCP port, with the installation in a file', async () => {
    const third = systems[2];
    const from_file = 'paxosd setup jobs --import jobs.setup --yes';
    await systems[1].run('paxosd setup jobs --export > jobs.setup; [ $(stat -c %a jobs.setup) = 600 ]');
    await third.run(`scp -p 10.0.0.2:jobs.setup .\n${installApplication}\n${blockInput('tcp')}`);
    expect(await errorOf(third, from_file)).to.include('TCP');
    expect(await third.run(`nft flush ruleset\n${from_file}`)).to.include('This machine is member 3');
  });

  it('loses no write in a reboot of each machine', async () => {
    const [first] = systems;
    for (const system of systems) {
      await first.run(`${CLIENT} put ${system.address} before`);
      await system.reboot();
      await system.until('paxosd members --config /etc/paxosd/jobs.yaml', 'the cluster tolerates 1 failure');
      expect(await first.run(`${CLIENT} get ${system.address}`)).to.include('before');
    }
    expect(await first.run(`${CLIENT} get greeting`)).to.include('hello');
  });

  it('serves a port below 1024 from a directory outside /srv, and names a program that fails', async () => {
    const [first] = systems;
    const web = `paxosd setup web --join 10.0.0.1:7002 --keep /var/lib/web --front 0.0.0.0:80=8000 --front-mode tcp --yes \\
      --run 'python3 -m http.server --bind 127.0.0.1 8000' --pre-start 'cp page /var/lib/web/page'`;
    expect(await errorOf(first, web)).to.include("cannot stat 'page'");
    await first.run(`echo hello > /srv/web/page\n${web}\ntest -e /var/lib/web/page`);
    expect(await first.run('curl --fail 10.0.0.1/page')).to.equal('hello\n');
  });
});
