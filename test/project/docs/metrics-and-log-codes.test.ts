/** Checks the reference of metrics and log codes against the source. REWRITE=1 regenerates the page. */
import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { parseSync } from 'oxc-parser';
import { metricsOf, type MetricSources } from '../../../src/server/monitoring/metrics.js';
import { Stopwatch } from '../../../src/server/monitoring/stopwatch.js';
import { LOG_CODES } from '../../../src/common/log-codes.js';
import { logCallsIn, logCodes } from './log-codes.js';
import { readText } from './markdown.js';
import type { Metric } from '../../../src/server/monitoring/exposition.js';

const PAGE = 'docs/appendix/metrics-and-log-codes.md';

const DESCRIPTIONS: Readonly<Record<string, string>> = LOG_CODES;

type Feature = 'backup' | 'kept' | 'calls' | 'time';

/** The metrics of a node with one optional feature. The sources have just enough data to produce every label. */
function metricsWith(feature?: Feature): Metric[] {
  const calls = { ended: [{ name: 'mail', outcome: 'done' }] };
  const sources = {
    status: {
      entries: {},
      clients: {},
      journal: {},
      refused: { malformed: 1 },
      app: { version: 'a', restarts: 0 },
      audit: { equal: null },
      deciding: 'a',
      backup: feature === 'backup' ? { problems: [], requests: { put: 0 } } : undefined,
      calls: feature === 'calls' ? calls : undefined,
    },
    list: {
      self: 1,
      pair: {},
      members: [{ id: 2, behind: 0, clock_ahead_ms: feature === 'time' ? 0 : undefined }],
    },
    kept: feature === 'kept' ? {} : undefined,
    stopwatch: new Stopwatch(() => 0),
    disk: {},
    problems: [],
  };
  return metricsOf(sources as unknown as MetricSources);
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  return [headings, headings.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n');
}

/** The metrics that `feature` adds, or those of all nodes. */
function metricTable(feature?: Feature): string {
  const common = new Set(feature === undefined ? [] : metricsWith().map(({ name }) => name));
  const rows = metricsWith(feature)
    .filter(({ name }) => !common.has(name))
    .map((metric) => {
      const labels = 'values' in metric ? Object.keys(metric.values[0]?.labels ?? {}) : [];
      return [`\`${metric.name}\``, metric.type, labels.map((name) => `\`${name}\``).join(', '), metric.help];
    });
  return table(['Metric', 'Type', 'Labels', 'Description'], rows);
}

function page(codes: ReadonlyMap<string, readonly string[]>): string {
  const codeTable = (is_debug: boolean): string =>
    table(
      ['Code', 'Level', 'Description'],
      [...codes]
        .filter(([, levels]) => (levels.join() === 'debug') === is_debug)
        .map(([code, levels]) => [`\`${code}\``, levels.join(', '), DESCRIPTIONS[code] ?? '']),
    );
  return `# Metrics and log codes

This page is [generated](../../CONTRIBUTING.md#generated-files) from the source. See also [Monitoring](../guides/operate.md) and
[Troubleshooting](../guides/troubleshoot.md).

## Metrics

\`/metrics\` also has the standard \`process_…\` and \`nodejs_…\` metrics, such as the event loop delay. Under load,
\`paxosd_request_duration_seconds\` samples one request in 64 and weights it accordingly. The other metrics are exact.

### All nodes

${metricTable()}

### Replicated programs

Present with \`--keep\`.

${metricTable('kept')}

### Outbound calls

Present with \`--call\` or \`--call-once\`. The \`outcome\` is \`done\`, \`refused\`, \`unknown\` or \`again\` (a retry).

${metricTable('calls')}

### Continuous backup

Present with \`--backup-to\`.

${metricTable('backup')}

### Log time

Present once an application has requested log time. A wrong clock is harmless while the clocks of a majority agree within a second.

${metricTable('time')}

## Log codes

Each log line has a \`code\`. Codes are stable across releases, but message texts are not. \`*\` marks a variable part.

${codeTable(false)}

### Debug codes

Logged with \`LOG_LEVEL=debug\`.

${codeTable(true)}
`;
}

describe('the reference of metrics and log codes', function () {
  // Parses all of src.
  this.timeout(60_000);
  let codes: Map<string, string[]>;

  before(() => (codes = logCodes()));

  it('finds every form of log call', () => {
    const text = `
      log('warn', 'a', 'text');
      this.#log(x ? 'info' : 'error', \`b-\${y}\`, text);
      out.note(level, 'c', text);
      out.ignore('d', text);
      logger.fatal({ code: 'e' }, text);
      other('first', 'second', 'third');`;
    expect(logCallsIn(parseSync('a.ts', text).program)).to.deep.equal([
      ['a', 'warn'],
      ['b-*', 'info'],
      ['b-*', 'error'],
      ['c', 'varies'],
      ['d', 'debug'],
      ['e', 'fatal'],
    ]);
  });

  it('has a description for each log code in the source, and for no other', () => {
    const missing = [...codes.keys()].filter((code) => !DESCRIPTIONS[code]);
    const unused = Object.keys(DESCRIPTIONS).filter((code) => !codes.has(code));
    expect({ missing, unused }, 'edit src/common/log-codes.ts').to.deep.equal({
      missing: [],
      unused: [],
    });
  });

  it('has a sample of each labelled metric, from which the page takes the labels', () => {
    const empty = ([undefined, 'backup', 'kept', 'calls', 'time'] as const)
      .flatMap((feature) => metricsWith(feature))
      .filter((metric) => 'values' in metric && metric.values.length === 0);
    expect(empty.map(({ name }) => name)).to.deep.equal([]);
  });

  it('is up to date', () => {
    if (process.env['REWRITE']) writeFileSync(PAGE, page(codes));
    expect(readText(PAGE), 'run this test with REWRITE=1').to.equal(page(codes));
  });
});
