/** The reasons why a file can change without an event (D12), as `keep-costly` reports them. */

export interface Silence {
  /** Completes "because …". */
  readonly cause: string;
  readonly remedy: string;
}

const USE_SYNCHRONOUS_IO =
  "Turn that off in the program's settings, as with --innodb-use-native-aio=0 for MariaDB";

export const MAPPED: Silence = {
  cause: 'it has a writable memory mapping',
  remedy: 'If the program has a setting that avoids the mapping or makes the file smaller, use it',
};

export const LINUX_AIO: Silence = { cause: 'the program uses Linux AIO', remedy: USE_SYNCHRONOUS_IO };

export const IO_URING: Silence = {
  cause: 'the program uses io_uring with direct I/O',
  remedy: USE_SYNCHRONOUS_IO,
};

export const HIDDEN_PROCESSES: Silence = {
  cause: '/proc may hide processes of the program',
  remedy: 'Remove the mount option hidepid, or ProtectProc= in the systemd unit',
};

export const UNWATCHED: Silence = {
  cause: 'it may be open for writing, and fs.inotify.max_user_watches is too low to watch it',
  remedy: 'Raise that limit as root: sysctl -w fs.inotify.max_user_watches=1048576',
};

/** `directory` is that of a process in /proc. */
export function unreadableMappings(directory: string): Silence {
  return {
    cause: `the node may not read ${directory}/maps`,
    remedy: "Give the node CAP_SYS_PTRACE, or run the program as the node's user",
  };
}
