/**
 * Every code that a node logs, with its meaning. Codes are public, so they are never renamed. `*` marks a part
 * that is computed at run time. docs/appendix/metrics-and-log-codes.md is generated from this table.
 */
import { NOTE_CODES } from '../core/types/note-codes.js';

export const LOG_CODES = {
  ...NOTE_CODES,
  '*-held-back': 'Output lines of the application or a call exceeded the rate limit and were dropped.',
  abdicated: 'The node stepped down as leader.',
  'accept-failed': 'A connection could not be accepted. Raise `ulimit -n`.',
  'answer-record':
    'Response digests cannot be written, so a changed application cannot be detected. Check the disk.',
  'app-answer-too-large': 'A request was executed, but its response exceeds the size limit.',
  'app-attached': 'The application connected and requested the log.',
  'app-changed':
    'The application consistently returns a different response than clients received. It serves no client until that is resolved.',
  'app-command': 'A remark about the `--app` command.',
  'app-copied': "The application's files changed during startup, so it is restarted.",
  'app-damaged':
    "The application's state seems to be damaged. It is rebuilt from a snapshot. Check the disk.",
  'app-diverged':
    'The application returned a different response than clients received. It is restarted, or is nondeterministic.',
  'app-exited': 'The application exited.',
  'app-failing': 'The application exited at the same entry three times in a row.',
  'app-files-changed':
    "The application's private directory changed while the node was stopped. It was moved aside, and a snapshot replaces it.",
  'app-hanging': 'A response is overdue by more than the request timeout.',
  'app-listener': "The application's private listener could not be closed.",
  'app-load-failed': 'The application exited while loading a snapshot.',
  'app-never-connected':
    'The application has not requested the log after 10 s, or is restarted for that reason.',
  'app-never-sent': 'The application responded to an entry that it was not sent.',
  'app-not-awaited': 'The application sent a response that was not expected.',
  'app-not-started': 'The application is missing or not executable. The node retries.',
  'app-out-of-order': 'The application responded out of order.',
  'app-output': 'A line of output from the application or the program.',
  'app-read-failed': 'The log could not be read for streaming to an application or another reader.',
  'app-refused':
    'The application sent invalid output, or alarms or calls that the node ignores. If a response exceeds a limit, its client gets `answer-too-large`. After other invalid output, it may get `timeout`.',
  'app-response': 'The application responded to an entry.',
  'app-shared-files':
    'A standby version runs on the machine of the active one. They must not write the same files.',
  'app-sockets': 'Pipes could not be created, so the application cannot open `/dev/stdout` by name.',
  'app-started': 'The application was started.',
  'app-stalled':
    'The application makes no progress in loading, saving or exiting, or is restarted after `--start-timeout-ms` in any step.',
  'app-state-file': 'The application could not save or load a snapshot, or needs compacted entries.',
  'app-stopped': 'The node stopped the application.',
  'app-twice': 'The application responded twice to one entry.',
  'app-unguarded':
    'The guard shell failed. Until it is restarted, the application may outlive a killed node.',
  'app-version':
    "The application's version changed or cannot be derived from its files. See `--app-version`.",
  'app-zombies': "The node is process 1 and does not reap the application's orphans. Use an init process.",
  'application-notes': 'The application metadata could not be written. The node retries.',
  'attachment-damaged':
    'An attachment is corrupt or missing, and is fetched from another member. Check the disk.',
  'attachment-missing': 'No member has supplied a damaged attachment or a later snapshot. The node retries.',
  'attachment-unavailable':
    'An attachment could not be fetched or stored, so the message that names it was dropped.',
  'audit-skipped': 'The node takes no part in an audit, for example because it is saving a snapshot.',
  'repair-waits':
    "A step in the repair of the application's state has failed, and the node retries. Or the rebuild of a challenged leader has proved nothing.",
  'state-adopted':
    "The application loads the leader's state, because its own still differed after a rebuild.",
  'state-differs':
    "An audit has found that the application's state differs from another node's, or is damaged.",
  'state-repaired': "The application's state is no longer in doubt.",
  'backup-credentials': 'The `AWS_*` keys are used for the bucket, and are hidden from child processes.',
  'backup-healthy': 'The continuous backup has no problem any more.',
  'backup-incomplete': 'The node stopped before the last upload finished, and exits with 1.',
  'backup-key': 'A reminder to store the backup key on another machine.',
  'backup-ping': 'The `--backup-ping` URL could not be requested.',
  'backup-problem': 'The continuous backup is failing, behind or unverified, or had to start a new timeline.',
  'backup-restore': 'The progress of `--restore-if-empty`.',
  'backup-delegated':
    'The leader lacks the log to continue the backup, and asks the other members to upload it.',
  'backup-timeline': 'The timeline to which the cluster is backed up.',
  'call-*': 'An outbound call ended as `call-refused` (info) or `call-unknown` (warn).',
  'call-again': 'An outbound call failed and will be retried.',
  'call-answer': 'The response to a call is not text or is too long, and is delivered as empty.',
  'call-command': 'A remark about a `--call` command.',
  'compaction-failed': 'The log could not be compacted. The node retries every second.',
  'compaction-forced':
    'Entries that a transfer, the application or the backup needs were compacted. Free disk space.',
  'unknown-variable':
    'An environment variable starts with `PAXOSD_`, but is not a setting, or the command line disables it.',
  'pending-limit': 'Pending alarms and calls have reached `--max-pending-bytes`, so new writes are refused.',
  'time-ahead': 'The log time is ahead of the clocks and advances at half speed.',
  'call-drain': 'The leader waits for running calls before it stops or transfers leadership.',
  'call-output': 'A line from the standard error of a call command.',
  'call-unnamed': 'The application requested a call that has no `--call` target.',
  'calls-omitted':
    'Calls get the outcome `unknown`, because an earlier version may have responded to their requests before the first use of `later`.',
  certificate: 'The `--tls-cert` certificate was reloaded, is about to expire or is invalid.',
  'client-*': "A client's input was rejected, with the error code as the suffix.",
  committed: 'The commit index advanced.',
  'connection-error': 'A client connection failed.',
  'datagram-*': 'A sealed datagram was rejected, with the reason as the suffix.',
  'datagram-forged': "A datagram's claimed sender does not match its source address.",
  'datagram-malformed': 'A datagram could not be decoded.',
  'datagram-not-allowed': 'A datagram contained a message that peers may not send.',
  'datagram-stranger': 'A datagram came from a non-member, or from a member that was replaced.',
  demoting: 'The leader is demoting the other of two voters, and continues alone until that member rejoins.',
  done: 'A client sent Done, so the node stops.',
  durable: 'The journal is flushed up to `position`.',
  failed: 'The node stops after an unrecoverable error.',
  'few-descriptors': 'The open-file limit reduces the connection limits. Raise `ulimit -n`.',
  'first-process': 'The node is process 1. Use an init process.',
  follow: 'The node follows a new leader, or has none.',
  'auto-init':
    'All listed nodes were empty, and this one has initialized its data directory (`--auto-init`).',
  'auto-init-waits': 'The node cannot create the cluster yet, and retries. The message gives the reason.',
  join: 'The node has added itself to the cluster (`--join`) and initialized its data directory.',
  'join-waits': 'The node cannot join the cluster yet, and retries. The message gives the reason.',
  'foreign-app': 'A process of an unknown or unauthorized user tried to connect as the application.',
  'http-crowded': 'The HTTP connection limit is reached, and idle connections are being closed.',
  'journal-compacted': 'The journal was compacted.',
  'journal-copied': 'After a failed write, the valid records were copied to a new file.',
  'journal-failed': 'The journal cannot be written, so the node stops.',
  'journal-mark': 'The failure marker could not be written.',
  'journal-preparation': 'The next journal segment cannot be preallocated. Free disk space.',
  'journal-prepared': 'Preallocation of the next journal segment succeeded.',
  'journal-segment': 'A journal segment was started.',
  'journal-torn': 'A torn, unacknowledged write was discarded during recovery.',
  'keep-aside':
    'Files that may have unreplicated writes were moved to `before-N`, `unreplicated` or `discarded`, or discarded files were deleted for lack of space.',
  'keep-compares': 'A SQLite database is compared in full, for the given reason.',
  'keep-costly':
    'Responses are delayed, because a large file is compared or many files are checked before each.',
  'keep-damaged':
    "A file in a replica's directory was unreadable or differed from the replicated one, and was replaced.",
  'keep-unmovable': 'A replica cannot move an entry out of its directory, and has renamed it or left it.',
  'keep-ignore':
    'A `--keep-ignore` pattern matches SQLite journals, which are replicated with their databases.',
  'keep-volume':
    'A test write to a volume failed or took 10 s, or succeeds again. The program fails over if another node is eligible.',
  'keep-missed': 'Verification has found a change to a SQLite database that no cut had replicated.',
  'keep-unprotected':
    'A link leads out of the directory, a database is on a network file system, or scrubbing has found a change that no cut had noticed.',
  'keep-watches': 'The directory uses most or all of the available inotify watches.',
  'keep-calls': "A reminder that the program's outgoing mail and calls are not buffered.",
  'keep-drill':
    'The primary killed the program at the request of `paxosd drill` or `paxosd move-program --force`.',
  'keep-ended': 'The program exited.',
  'keep-failed': 'An operation needed to run the program failed, or its start timed out.',
  'keep-failed-over':
    'The program serves again after a failover that this node started. `outage_ms` is the time without it.',
  'keep-failover':
    'This node has promoted a new primary. The line has the cause, and how long the former one had stalled.',
  'keep-follows': 'Another node is the primary, and this node has a replica.',
  'keep-bypassed':
    "A remote client has connected to the program's own port, where responses do not wait for replication.",
  'keep-foreign': "Another process listens on the program's port. Stop it.",
  'keep-full':
    'The volume of `--keep` or of the data directory is full. The program fails over if another node has space.',
  'keep-check-failed': 'One health check of the program failed.',
  'keep-healthy': 'The health check passes again.',
  'keep-unhealthy': 'The program is unhealthy, and is restarted or fails over.',
  'keep-exec': 'A command of `paxosd exec` started, ended or was aborted, or its socket is unavailable.',
  'keep-killed': 'The program did not exit within the stop timeout, and is killed.',
  'keep-pre-start': 'This node is running the pre-start command.',
  'keep-unsupervised':
    'A process of the program belongs to another user, so the node cannot pause or kill it.',
  'keep-lost':
    'Commits could not be captured, a file is damaged, or a database was overwritten. The program restarts from the replica.',
  'keep-not':
    'The program wrote a file that is not replicated or hides its open files, or a `--keep` database is missing or very large.',
  'keep-room': 'A volume has free space again, or could not be checked.',
  'keep-stopped':
    "The node has stopped. The message states whether its copy of the program's files is current.",
  'keep-attributes':
    'This node exchanges the numbers of two owners, or cannot set the setgid or sticky bit of a directory.',
  'keep-in-use':
    'Another process has a replicated file open, and keeps an outdated copy of it; or such processes cannot be detected.',
  'keep-ineligible': 'This node cannot become the primary, for the reason given.',
  'keep-proxy-drain': 'A switchover proceeded although HTTP requests were still in progress.',
  'keep-proxy-failed': 'An HTTP request received an error from the proxy, or an incomplete response.',
  'keep-proxy-header': 'A trusted load balancer sent no valid PROXY header.',
  'keep-proxy-port':
    'No `--front` of the primary matches one of this node, so its clients are not forwarded.',
  'keep-proxy-spill': 'The proxy cannot write or read the files that hold the data of slow clients.',
  'keep-proxy-untrusted':
    'The proxy discarded forwarding headers from a loopback or private address that is not in `--front-trust`.',
  'keep-refused': 'The proxy refused a connection at its connection limit.',
  'keep-runs': 'This node is the primary, and the program accepts connections.',
  'keep-slow': 'The primary switches over, because requests keep waiting while only this machine is slow.',
  'keep-starts': 'This node is starting the program.',
  'keep-unreachable': 'The program is running but does not accept connections.',
  'keep-sends': 'Progress of replicating a large changeset.',
  'keep-unsent': 'A replication request failed.',
  'keep-waits':
    'The program cannot start yet, or its responses are withheld or delayed, for the reason given.',
  'key-file': 'The key file was reloaded, or is invalid and was ignored.',
  'leader-gone': "The leader's machine refuses connections, so the leader timeout is cut short.",
  'log-dropped': 'Log lines were dropped because standard error was blocked.',
  'member-accepted': 'A member that was rejected or isolated takes part again.',
  'member-isolated':
    'A running member has no working links to a majority or is too slow, so it must not lead. Check its firewall, network and disk.',
  'member-found': "A member's host name was resolved.",
  'member-notes': 'The member metadata could not be written. The node retries.',
  'member-refused': "A member's votes are ignored, for example because its disk was replaced.",
  'member-unknown': "A member's host name cannot be resolved. The node retries.",
  members: 'The set of voters changed.',
  'nack-limited': 'A Nack was dropped by the rate limit.',
  'no-connection': 'A member has no TCP connection to this node. Check the firewall.',
  'no-datagrams': 'A member is reachable over TCP only. Allow UDP.',
  'no-seal': 'Session keys could not be negotiated with a member. Check its key file and TCP port.',
  'no-time': 'The application needs log time, which a member has not confirmed that it supports.',
  'not-recorded': 'A flight recording could not be saved.',
  obstacle: 'The node cannot serve requests, for the reason given.',
  'obstacle-gone': 'The node can serve requests again.',
  'other-cluster': "A node of another cluster, such as a restored one, uses a member's address.",
  'other-list': 'A node was initialized with different `--peers`.',
  'own-disk-refused': "The other members reject this node's disk as replaced or restored.",
  'own-name':
    "Other machines cannot reach the node's listen address, because it is a loopback address, has been removed, or has an IP version that they may lack.",
  'peer-silent': 'Messages to an unreachable member are throttled.',
  'persist-*': 'A journal record was appended, with its type as the suffix.',
  platform: 'A warning from Node.js.',
  progress: 'Progress of a long task.',
  read: 'Reads were passed to the application.',
  rollout:
    'The rollout state of the application version on this node changed. It is a warning if the rollout is blocked.',
  'read-answered': 'The application responded to a read.',
  receive: 'A message was received from a member.',
  'receive-error': "The UDP socket reported an error, or too many of a member's datagrams are waiting.",
  recorded: 'A flight recording of a failure was saved.',
  recovering: 'Progress of reading the journal.',
  release: 'A cleanup step failed during shutdown.',
  removed: 'The node was removed from its cluster and exits with code 3.',
  reply: 'A response was sent to a client.',
  request: 'A message was received from a client.',
  send: 'A message was queued for a member.',
  'send-error': 'A datagram could not be sent.',
  'send-queue-full': "A message was dropped because a member's send queue is full.",
  'service-manager': 'systemd could not be notified.',
  signal: 'The node received a signal.',
  'slow-disk': 'A flush took more than half of the leader timeout. If that recurs, use a faster disk.',
  'slow-reader': 'A client does not read its responses.',
  'small-send-buffer': 'The UDP send buffer is too small. Raise `net.core.wmem_max`.',
  snapshot: 'A snapshot was created.',
  'snapshot-coming': 'A snapshot transfer from another node started.',
  'snapshot-damaged': 'A snapshot is corrupt and was moved aside. Check the disk.',
  'snapshot-failed':
    'A snapshot could not be saved or fetched. The node retries, and the log grows until then.',
  'snapshot-incomplete': 'A snapshot lacks objects that no peer could provide, and is not used.',
  'snapshot-left': 'An unused snapshot or snapshot object could not be removed.',
  'snapshot-object-damaged': 'A file in a snapshot is corrupt and is fetched from a peer. Check the disk.',
  'snapshot-received': 'A snapshot was received from another node.',
  'snapshot-repaired': 'The missing objects of a snapshot were fetched from a peer.',
  'snapshot-resumed': 'An interrupted snapshot transfer was resumed.',
  'snapshot-test':
    'The application is restarted once, to test whether a snapshot file that it may have left open is complete.',
  'snapshot-unreadable': 'A snapshot could not be opened or read. It is left unchanged.',
  'snapshot-wait': 'A stopping node waits for its final snapshot.',
  started: 'The node is listening.',
  'state-not-copied': 'A snapshot could not be copied for the standby version, or before a stop.',
  'state-not-saved':
    'The snapshot before a shutdown, or before an entry that crashes the application, could not be saved.',
  stop: 'The node is stopping.',
  stopped: 'The node has stopped.',
  'stranger-*': 'An unauthenticated connection was closed, with the reason as the suffix.',
  'tiebreaker-claim': 'Two voters cannot commit together, so this node is claiming the tiebreaker.',
  'tiebreaker-superseded':
    'A restored cluster has taken over the backup, so this machine of the old pair makes no claim. Stop it, and keep its data directory.',
  'tiebreaker-unchecked':
    'This node continues alone, although it could not check the backup for a restored cluster. If there is one, stop this node.',
  'tiebreaker-unusable':
    "The tiebreaker's bucket cannot be used, so a failover would be impossible. Check the bucket and the credentials.",
  'tiebreaker-usable': "The tiebreaker's bucket can be used again.",
  'too-many-connections': 'The client connection limit is reached.',
  uncaught: 'An uncaught exception stops the node.',
  version: 'Progress of an application version cutover.',
  'version-waits': 'A cutover to another application version failed.',
};

type Expanded<Code> = Code extends `${infer Start}*${infer End}` ? `${Start}${string}${End}` : Code;

export type LogCode = Expanded<keyof typeof LOG_CODES>;
