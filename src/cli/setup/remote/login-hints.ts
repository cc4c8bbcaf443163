/** Chooses the remedy for a failed login. `ssh` and `sudo` report their causes only as text. */

export interface LoginContext {
  /** The name of the cluster. */
  readonly name: string;
  /** Names the machine in messages. */
  readonly host: string;
  /** The argument of `ssh`; undefined for this machine. */
  readonly destination: string | undefined;
  /** This command runs under `sudo`. */
  readonly is_under_sudo: boolean;
}

const OTHER_NAME =
  'If your ssh knows the machine by another name, list all machines in --ssh, as in --ssh db1,db2,db3';

/** `has_prompted`: `sudo` has asked for a password. Pure. */
export function loginHint(errors: string, has_prompted: boolean, context: LoginContext): string {
  const { host, destination = host } = context;
  if (/sudoers|not allowed to|may not run sudo|afraid I can't/i.test(errors)) {
    return 'The user must be root, or be allowed to run "sudo sh". Name another user with --ssh USER@HOST';
  }
  if (has_prompted) {
    return /incorrect password|try again|authentication fail/i.test(errors)
      ? `sudo has rejected the password. Check it with "sudo -v" on ${host}`
      : 'sudo needs a password. Run this command in a terminal and enter it, or log in as root with --ssh root@HOST';
  }
  if (/must have a tty/.test(errors)) return `Remove "requiretty" for this user from sudoers on ${host}`;
  if (/sudo: (command )?not found/.test(errors)) {
    return 'Install sudo there, or log in as root with --ssh root@HOST';
  }
  if (/ssh: (command )?not found/.test(errors)) return "Install OpenSSH's client on this machine";
  return sshHint(errors, context) ?? `Check that "ssh ${destination} true" succeeds here`;
}

function sshHint(errors: string, context: LoginContext): string | undefined {
  const { name, host, destination = host, is_under_sudo } = context;
  if (/IDENTIFICATION HAS CHANGED/.test(errors)) {
    return 'Its host key has changed. If you have reinstalled that machine, remove the old key with "ssh-keygen -R". Otherwise find the cause first';
  }
  if (/Host key verification failed/.test(errors)) {
    return `Its host key is unknown. Run "ssh ${destination}" once, and verify the key. ${OTHER_NAME}`;
  }
  if (/Permission denied|Too many authentication failures/.test(errors)) {
    return is_under_sudo
      ? "Under sudo, ssh has the keys and the configuration of root. Run this command without sudo; it asks for sudo's password if necessary"
      : `The login was refused. Name the user with --ssh USER@HOST, and check your key. ${OTHER_NAME}`;
  }
  if (/banner exchange/.test(errors)) {
    return 'The login has taken too long. If a proxy or a jump host needs more time, raise ConnectTimeout in ~/.ssh/config';
  }
  if (/Connection refused/.test(errors)) {
    return `Start sshd there, or put its Port into ~/.ssh/config. ${OTHER_NAME}`;
  }
  if (!/timed out|No route to host|unreachable|Could not resolve|stdio forwarding failed/.test(errors)) {
    return undefined;
  }
  return (
    `Start the machine, or check the network. ${OTHER_NAME}. If a member's machine is lost for good, run ` +
    `"paxosd setup ${name} --replace OLD=NEW" with the node addresses first`
  );
}
