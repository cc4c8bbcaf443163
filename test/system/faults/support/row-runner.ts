/**
 * Runs the row `PAXOSD_ROW` of the module whose URL is the argument, and reports the outcome to the parent. Temporary
 * files go to `PAXOSD_ROW_FOLDER`.
 */
import { runRow, type Outcome, type Rows } from './rows.js';

// Only the parent would stop this process, so exit with it.
process.once('disconnect', () => process.exit(1));

// Set this late, so that the module loader's cache stays in the usual directory for the next row.
process.env['TMPDIR'] = process.env['PAXOSD_ROW_FOLDER'];

const { rows } = (await import(process.argv[2] ?? '')) as { rows: Rows };
const outcome: Outcome = await runRow(rows, process.env['PAXOSD_ROW'] ?? '');
process.send?.(outcome, () => process.exit(outcome.failed ? 1 : 0));
