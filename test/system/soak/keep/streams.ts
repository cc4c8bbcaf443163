/** The default workload: `streams.py`, with a database in each journal mode and a directory for each uploader. */
import { join } from 'node:path';
import { runToEnd } from '../../../support/process.js';
import { PROJECT } from '../../../support/project.js';
import { recordOf, SMALL_RECORDS, UPLOADS, type Contents, type Workload } from './workload.js';

const SCRIPT = join(PROJECT, 'test/system/soak/keep/streams.py');

export const streams: Workload = {
  kinds: [{ kind: 'rollback', ...SMALL_RECORDS }, { kind: 'wal', ...SMALL_RECORDS }, UPLOADS],
  executable: 'python',
  databases: ['rollback.db', 'wal.db'],
  command: (path, port) => ['python3', SCRIPT, 'serve', path, `${port}`],

  async append(client, stream) {
    const { kind, name, retained } = stream;
    const number = stream.acknowledged + 1;
    const data = recordOf(stream, number).toString('base64');
    const { value } = await client.request(JSON.stringify({ kind, name, number, retained, data }));
    return JSON.parse(value) as string[];
  },

  async contentsOf(copy) {
    const { code, stdout, stderr } = await runToEnd(['python3', SCRIPT, 'check', copy]);
    return code === 0 ? (JSON.parse(stdout) as Contents) : { ranges: {}, problems: [stderr] };
  },
};
