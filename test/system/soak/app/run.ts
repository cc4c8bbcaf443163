/** One run. `seeded.ts` starts this script in its own namespaces and temporary directory. */
import { tmpdir } from 'node:os';
import { mochaGlobalSetup } from '../../../support/environment.js';
import { commit } from '../../simulator/commit.js';
import { Report } from '../report.js';
import { soak, type Options } from './soak.js';

const options = JSON.parse(process.argv[2]!) as Options & { readonly seed: number };
const report = new Report(tmpdir());
report.print(`commit ${commit()}, ${JSON.stringify(options)}`);
mochaGlobalSetup();
const interruption = new AbortController();
process.stdin.once('end', () => interruption.abort()).resume();

await soak(options, options.seed, report, interruption.signal);
report.print([`${report.violations.length} violations`, ...report.violations].join('\n  '));
process.exit(report.violations.length === 0 ? 0 : 1);
