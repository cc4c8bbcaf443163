import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { BECOME_ROOT, Connection } from '../../../../src/cli/setup/remote/connection.js';
import { loginHint } from '../../../../src/cli/setup/remote/login-hints.js';
import { MachineShell } from '../../../../src/cli/setup/remote/shell.js';
import { aliasesOf, sshOptions } from '../../../../src/cli/setup/remote/ssh.js';
import { useSandbox } from '../../support.js';

/** test/system/package/workstation.test.ts logs in through the real ssh and sudo. */

const CONTEXT = { name: 'shop', host: 'a', destination: 'admin@db1', is_under_sudo: false };
const PASSWORD = ` it's "$secret"; touch executed `;

/** Accepts `PASSWORD` at one of two prompts, as `sudo -S -p PROMPT COMMAND…`. */
const SUDO = `#!/bin/sh
echo "$@" >> arguments
[ "$1" = -S ] || exit 1
for attempt in 1 2; do
  printf %s "$3" >&2
  IFS= read -r password || { echo 'sudo: no password was provided' >&2; exit 1; }
  if [ "$password" = "$(cat password)" ]; then shift 3; exec "$@"; fi
done
echo 'sudo: 2 incorrect password attempts' >&2; exit 1`;

describe('the login to a machine', () => {
  const { path } = useSandbox();
  const connections: Connection[] = [];
  afterEach(() => Promise.all(connections.splice(0).map((connection) => connection.close())));

  /** Logs in as a user whose `sudo` needs a password, and who enters `answers`. */
  async function logIn(answers: string[], login_script = "printf 'a login script'"): Promise<Connection> {
    mkdirSync(path('bin'), { recursive: true });
    writeFileSync(path('bin/id'), '#!/bin/sh\necho 1000', { mode: 0o755 });
    writeFileSync(path('bin/sudo'), SUDO, { mode: 0o755 });
    writeFileSync(path('password'), PASSWORD);
    const env = { PATH: `${path('bin')}:${process.env['PATH']}` };
    const child = spawn('sh', ['-c', `${login_script}; ${BECOME_ROOT}`], { cwd: path(), env });
    const connection = new Connection(child, CONTEXT);
    connections.push(connection);
    await connection.open(() => Promise.resolve(answers.shift()), 'work=$PWD\n');
    return connection;
  }

  it('gives the password only to the prompt of sudo, and asks again after a wrong one', async () => {
    const shell = new MachineShell('a', await logIn(['wrong', PASSWORD]));
    expect(await shell.run('echo done')).to.equal('done\n');
    expect(readFileSync(path('arguments'), 'utf8')).not.to.include('secret');
    expect(existsSync(path('executed'))).to.equal(false);
  });

  it('names the machine, the destination and the remedy if it fails', async () => {
    expect(await logIn([]).catch(String)).to.include('sudo needs a password');
    expect(await logIn(['wrong', 'wrong']).catch(String)).to.include('sudo has rejected the password');
    expect(await logIn([], 'echo "Permission denied" >&2; exit 255').catch(String)).to.include(
      'cannot run commands on a through "ssh admin@db1": Permission denied\nThe login was refused',
    );
  });

  it('returns the result of each script, and passes its input unchanged', async () => {
    const shell = new MachineShell('a', await logIn([PASSWORD]));
    const input = `'"$(x)\n\\ é`;
    expect(await shell.attempt(`cat; echo 'it failed' >&2; false; echo more`, input)).to.eql({
      code: 1,
      stdout: input,
      stderr: 'it failed\n',
    });
    await shell.run(': > empty');
    expect(await Promise.all([shell.read(path('empty')), shell.read(path('absent'))])).to.eql([
      '',
      undefined,
    ]);
  });

  it('completes the script in progress after an interruption, and starts no further one', async () => {
    const interruption = new AbortController();
    const shell = new MachineShell('a', await logIn([PASSWORD]), interruption.signal);
    const first = shell.change('touch first').catch(String);
    interruption.abort(new Error('interrupted'));
    expect([await shell.change('touch second').catch(String), await first]).to.eql([
      'Error: interrupted',
      'Error: interrupted',
    ]);
    expect(await shell.uninterrupted().run('ls first second || true')).to.equal('first\n');
  });

  it('gets the hint for the cause of its failure', () => {
    for (const [errors, hint] of [
      ['REMOTE HOST IDENTIFICATION HAS CHANGED!\nHost key verification failed.', 'ssh-keygen -R'],
      ['Host key verification failed.', 'Run "ssh admin@db1" once'],
      ['ssh: connect to host a port 22: Connection refused', 'put its Port'],
      ['ssh: connect to host a port 22: No route to host', 'paxosd setup shop --replace'],
      ['ssh: Could not resolve hostname a: Name or service not known', '--ssh db1,db2,db3'],
      ['Connection timed out during banner exchange', 'raise ConnectTimeout'],
      ['admin is not in the sudoers file.', 'allowed to run "sudo sh"'],
      ['sudo: sorry, you must have a tty to run sudo', 'requiretty'],
      ['sh: 1: exec: sudo: not found', 'Install sudo'],
      ['sh: 1: exec: ssh: not found', "Install OpenSSH's client"],
      ['something else', 'Check that "ssh admin@db1 true"'],
    ] as const) {
      expect(loginHint(errors, false, CONTEXT), errors).to.include(hint);
    }
    expect(loginHint('Permission denied', false, { ...CONTEXT, is_under_sudo: true })).to.include(
      'without sudo',
    );
  });

  it("retains the user's timeouts, and disables a RemoteCommand", () => {
    const options = (settings: string): string => sshOptions(settings).join(' ');
    expect(options('connecttimeout none\nserveraliveinterval 0\n')).to.equal(
      '-T -o ConnectTimeout=15 -o ServerAliveInterval=15',
    );
    expect(options('connecttimeout 120\nserveraliveinterval 5\nremotecommand tmux\n')).to.equal(
      '-T -o RemoteCommand=none',
    );
  });

  it('finds the aliases of a node address, also in included files', async () => {
    writeFileSync(
      path('config'),
      'Include *.conf\nHost db* db2 two\n  HostName=10.0.0.2\nHost db20\n HostName 10.0.0.20\nMatch all\n HostName 10.0.0.2\n',
    );
    writeFileSync(path('more.conf'), 'host git\n\thostname "10.0.0.2"\n');
    expect(await aliasesOf('10.0.0.2', path())).to.eql(['git', 'db2']);
    expect(await aliasesOf('10.0.0.2', path('absent'))).to.eql([]);
  });
});
