/**
 * `node replay-main.js BACKUP DIRECTORY SNAPSHOT` replays a managed program's backup in DIRECTORY, and saves
 * the result as SNAPSHOT. Verification starts it with an IPC channel, because the file work would delay
 * uploads.
 */
import { limitChildMemory } from '../../common/child-memory.js';
import { describeError } from '../../common/errors.js';
import { readRecoverySource } from '../recovery-source.js';
import { replayReplica } from '../replay-replica.js';

limitChildMemory();
process.on('disconnect', () => process.exit(1));
// The uploader may have exited while the modules were loading, before there was a listener.
if (!process.connected) process.exit(1);

const [backup = '', directory = '', snapshot = ''] = process.argv.slice(2);
try {
  const replica = await replayReplica(await readRecoverySource(backup), directory);
  await replica.save(snapshot);
  process.exit(0);
} catch (error) {
  process.send?.(describeError(error), () => process.exit(1));
}
