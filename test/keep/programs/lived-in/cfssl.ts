import { join } from 'node:path';
import known, { DATABASE, lookUp } from '../known/cfssl.js';
import { growDatabase } from '../sqlite.js';
import { runStandalone } from '../standalone.js';
import type { LivedInProgram } from './data-sets.js';

/** Copies the first certificate under other serial numbers. */
const INSERT = `insert into certificates (serial_number, authority_key_identifier, ca_label, status, reason, expiry, revoked_at, pem)
  select cast(n as text), 'old', hex(randomblob(100)), status, reason, expiry, revoked_at, pem
  from numbers, certificates where certificates.rowid = 1`;

/** Uses a rollback journal, and holds its connections open. Its reads are POST requests too. */
const cfssl: LivedInProgram = {
  ...known,
  front_mode: 'http',
  old_rows: "select * from certificates where authority_key_identifier = 'old'",
  async fill(machine_dir, mb) {
    await runStandalone(cfssl, machine_dir, async (url) => known.write?.(url, 'first', undefined));
    growDatabase(join(machine_dir, DATABASE), mb, INSERT);
  },
  readOld: (url, n) => lookUp(url, String(n), 'old'),
};

export default cfssl;
