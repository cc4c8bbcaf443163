/** Runs `findSuccessor` for the node that has started this process with an IPC channel, and exits. */
import { once } from 'node:events';
import { limitChildMemory } from '../../common/child-memory.js';
import { describeError } from '../../common/errors.js';
import { hideCredentials } from '../../object-store/credentials.js';
import { readBackupNote } from '../../server/backup/note.js';
import type { SuccessorRequest, SuccessorResponse } from '../../server/backup/protocol.js';
import { Archive } from './archive.js';
import { findSuccessor } from './successor.js';

async function search({ url, key_file, data_dir, own }: SuccessorRequest): Promise<SuccessorResponse> {
  try {
    const archive = await Archive.open(url, key_file);
    return { successor: await findSuccessor(archive, own, await readBackupNote(data_dir)) };
  } catch (error) {
    return { error: describeError(error) };
  }
}

limitChildMemory();
process.on('disconnect', () => process.exit(1));
// The node may have died while the modules were loading, before there was a listener.
if (!process.connected) process.exit(1);
hideCredentials(true);

const [request] = (await once(process, 'message')) as [SuccessorRequest];
process.send?.(await search(request), () => process.exit(0));
