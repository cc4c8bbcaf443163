import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { SqlMachine } from '../../../support/sql-machine.js';

/** Has the table `t` in `data.db`, and the table `u` in a database in another directory. */
export class TwoDatabases extends SqlMachine {
  readonly second = join(this.directory, 'other/second.db');

  override install(): void {
    mkdirSync(join(this.directory, 'other'), { recursive: true });
    this.onStartup(`
plain = connect
def connect():
    db = plain()
    db.execute("attach '${this.second}' as second")
    return db
connect().execute('create table if not exists second.u (v)').connection.close()`);
  }

  override flags(): string[] {
    return super.flags(this.path, this.second);
  }
}
