/** Executes the examples of the README, the protocol page and the application guide, and compares their output. */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../support/cluster-ports.js';
import { PROJECT } from '../../support/process.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { readText, section } from './markdown.js';
import { PageReader } from './page-reader.js';

const TIMEOUT_MS = 120_000;

const MANIFEST = JSON.parse(readText('package.json')) as {
  readonly bin: Record<string, string>;
};

const EXAMPLES = [
  { page: 'README.md', heading: '## Quick start', tools: [], test: itUnless },
  { page: 'README.md', heading: '## A SQLite service', tools: ['python3', 'curl'], test: itUnless },
  { page: 'README.md', heading: '## A client with only nc', tools: ['nc'], test: itUnless },
  {
    page: 'docs/guides/protocol.md',
    heading: '# The protocol without an SDK',
    tools: ['nc', 'curl', 'json_pp'],
    test: itUnless,
  },
  { page: 'docs/design/paxos.md', heading: '## The laboratory', tools: [], test: itUnless },
  {
    page: 'README.md',
    heading: '## Replicating an unmodified program',
    tools: ['python3', 'curl'],
    test: itUnless,
  },
  {
    page: 'docs/guides/applications.md',
    heading: '## A first application',
    tools: ['python3', 'curl'],
    test: itUnless,
  },
  {
    page: 'docs/guides/applications.md',
    heading: '## Time and alarms',
    tools: ['python3', 'curl'],
    test: itSlowUnless,
  },
];

/** A port in an example. Those of one cluster differ only in the last digit, which is at most 3. */
const PORT = /\b([78]\d\d)([0-3])\b/g;
const PORTS_PER_GROUP = 4;

/** Replaces the ports in commands and output with free ones. Consecutive ports stay consecutive. */
async function withFreePorts(example: string): Promise<string> {
  const text = example
    .replace(/^\$ npx paxosd --app \S+$/m, '$& --base-port 7001')
    .replaceAll(/--base-port 7(\d+)/g, '$& --http-base-port 8$1');
  const groups = [...new Set([...text.matchAll(PORT)].map(([, group]) => group))];
  if (groups.length === 0) return text;
  const ports = await freePorts(groups.length * PORTS_PER_GROUP);
  return text.replaceAll(PORT, (_, group: string, digit: string) =>
    String(ports[groups.indexOf(group) * PORTS_PER_GROUP + Number(digit)]),
  );
}

/** Makes `directory` resemble a built checkout, and returns the environment that finds its commands and the SDK. */
async function linkCheckout(directory: string): Promise<NodeJS.ProcessEnv> {
  const commands = join(directory, 'node_modules', '.bin');
  await mkdir(commands, { recursive: true });
  await symlink(PROJECT, join(directory, 'node_modules', 'paxosd'));
  for (const name of ['dist', 'clients', 'examples', 'kvapp']) {
    await symlink(join(PROJECT, name), join(directory, name));
  }
  for (const [name, file] of Object.entries(MANIFEST.bin)) {
    await symlink(join(PROJECT, file), join(commands, name));
  }
  // The tutorials test the real npx, which is slow to start.
  await writeFile(join(commands, 'npx'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
  return {
    PATH: `${commands}:${process.env['PATH'] ?? ''}`,
    PYTHONPATH: join(PROJECT, 'clients/python'),
    no_proxy: '127.0.0.1',
  };
}

describe('the quick starts', function () {
  this.timeout(2 * TIMEOUT_MS);
  const directory = useTempDirectory();
  let reader: PageReader | undefined;
  afterEach(() => reader?.stop());

  for (const { page, heading, tools, test } of EXAMPLES) {
    const title = `${page}, ${heading.replace(/^#+ /, '')}`;
    test(lacksPrograms(...tools))(title, async () => {
      const example = section(readText(page), heading);
      reader = new PageReader(await withFreePorts(example), {
        directory: directory(),
        env: await linkCheckout(directory()),
        substitutions: [],
        timeout_ms: TIMEOUT_MS,
      });
      await reader.readAll();
    });
  }
});
