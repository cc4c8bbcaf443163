/** A user's own machine, which reaches the others through aliases and needs a password for `sudo` there. */
import { bootMachine } from './cluster.js';
import type { Site, System } from './systems.js';

export const PASSWORD = 'a pa$$word; with "quotes"';

/** No address works without its alias. db2 has a `RemoteCommand`, db3 a jump host, and db4 is not at its node address. */
const SSH_CONFIG = `Host db1
  HostName 10.0.0.1
Host db2
  HostName 10.0.0.2
  RemoteCommand tmux attach
Host db3
  HostName 10.0.0.3
  ProxyJump db1
Host db4
  HostName 10.0.0.104
Host db?
  User admin
  IdentityFile ~/.ssh/cluster
Host *
  StrictHostKeyChecking accept-new
  PasswordAuthentication no`;

/** Runs a command in a terminal, and answers its questions. It presses Ctrl-C when /tmp/ctrl-c appears. */
const TERMINAL = String.raw`import os, pty, select, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp("sh", ["sh", "-c", "exec env " + open("/tmp/command").read()])
unanswered = b""
while True:
    if os.path.exists("/tmp/ctrl-c"):
        os.write(terminal, b"\x03")
        os.remove("/tmp/ctrl-c")
    if not select.select([terminal], [], [], 0.02)[0]:
        continue
    try:
        output = os.read(terminal, 65536)
    except OSError:
        break
    sys.stdout.buffer.write(output)
    unanswered += output
    if b"Password for sudo" in unanswered and unanswered.endswith(b": "):
        os.write(terminal, open("/tmp/password", "rb").read())
        unanswered = b""
    if unanswered.endswith(b"[y/N] "):
        os.write(terminal, b"y\n")
        unanswered = b""
print("\nexit", os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`;

/**
 * Passes its input on to the real ssh, and counts the requests that change a machine. While the one in /tmp/fault is on
 * its way, it has Ctrl-C pressed, or it ends the connection.
 */
const SSH = String.raw`#!/usr/bin/python3
import os, re, subprocess, sys, threading, time
STEP = rb"systemctl (stop|disable)|--stage execute|move-program|paxosd replace|rm -f /etc|mv --backup|put \""
if "-G" in sys.argv or "-W" in sys.argv:
    os.execv("/usr/bin/ssh", sys.argv)
ssh = subprocess.Popen(["/usr/bin/ssh", *sys.argv[1:]], stdin=subprocess.PIPE)
threading.Thread(target=lambda: os._exit(ssh.wait()), daemon=True).start()
request = b""
for line in sys.stdin.buffer:
    request += line
    if request.startswith(b"{ ") and not request.endswith(b'"; }\n'):
        continue
    if re.search(STEP, request) and os.path.exists("/tmp/fault"):
        kind, remaining = open("/tmp/fault").read().split()
        open("/tmp/fault", "w").write(f"{kind} {int(remaining) - 1}")
        if remaining == "1" and kind == "disconnect":
            ssh.kill()
        elif remaining == "1":
            open("/tmp/ctrl-c", "w").close()
            while os.path.exists("/tmp/ctrl-c"):
                time.sleep(0.01)
    ssh.stdin.write(request)
    ssh.stdin.flush()
    request = b""
ssh.stdin.close()
ssh.wait()`;

export interface Fault {
  readonly kind: 'ctrl-c' | 'disconnect';
  /** The first request that changes a machine is step 1. */
  readonly step: number;
}

export interface Session {
  /** Negative if a signal has ended the command. */
  readonly code: number;
  /** What the terminal has shown. */
  readonly screen: string;
  /** The same without its line breaks. */
  readonly text: string;
}

/** Boots a machine that has the notebook in /srv/notes, but neither its user nor its service. */
export async function bootServer(site: Site, number: number, deb?: string): Promise<System> {
  const system = await bootMachine(site, number, deb);
  await system.run(`systemctl disable --now notes; userdel notes; mkdir /srv/notes; cp /opt/notes.py /srv/notes
    echo 'admin ALL=(ALL) ALL' > /etc/sudoers.d/admin; echo 'admin:${PASSWORD}' | chpasswd`);
  return system;
}

export class Workstation {
  private constructor(readonly system: System) {}

  static async boot(site: Site, number: number): Promise<Workstation> {
    const system = await bootMachine(site, number);
    await system.write('/home/admin/.ssh/config', SSH_CONFIG);
    await system.write('/usr/local/bin/ssh', SSH);
    await system.run(
      'chmod +x /usr/local/bin/ssh; cd /home/admin/.ssh; mv id_ed25519 cluster; rm id_ed25519.pub',
    );
    return new Workstation(system);
  }

  run(command: string, fault?: Fault): Promise<Session> {
    return inTerminal(this.system, command, fault);
  }
}

/** Runs a command as the user `admin`. */
export async function inTerminal(system: System, command: string, fault?: Fault): Promise<Session> {
  await system.write('/opt/terminal.py', TERMINAL);
  await system.write('/tmp/command', command);
  await system.write('/tmp/password', PASSWORD);
  const arm = fault === undefined ? '' : `echo ${fault.kind} ${fault.step} > /tmp/fault; `;
  const output = await system.run(`runuser -l admin -c 'rm -f /tmp/fault; ${arm}python3 /opt/terminal.py'`);
  const screen = output.replaceAll('\r', '');
  return { code: Number(/-?\d+$/.exec(screen.trim())?.[0]), screen, text: screen.replaceAll(/\s+/g, ' ') };
}
