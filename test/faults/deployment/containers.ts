import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { parse, parseAllDocuments } from 'yaml';
import { runToEnd } from '../../support/process.js';
import type { Rows } from '../support/rows.js';
import { Clients, CONFIG, deployFile, formed, primaryOf, withSite, type Site } from './site.js';

/** The parts of a container example that paxosd sees. */
interface Example {
  readonly config: string;
  readonly names: readonly string[];
  readonly argsOf: (name: string) => readonly string[];
}

/** Runs an example without a container engine: its nodes find each other by name, and wait for the bootstrap. */
async function runExample({ machines }: Site, { config, names, argsOf }: Example): Promise<void> {
  const [first] = machines;
  const hosts = join(first.root, 'hosts');
  writeFileSync(hosts, machines.map(({ host }, i) => `${host.address} ${names[i]}\n`).join(''));
  // The row has its own mount namespace.
  expect(await runToEnd(['mount', '--bind', hosts, '/etc/hosts'])).to.include({ code: 0 });
  const { key } = parse(config) as { key: string };
  first.write(`${key}.parent`, '');
  await first.run('paxosd', 'key', 'new', key);
  for (const [i, machine] of machines.entries()) {
    machine.write(CONFIG, config);
    if (machine !== first) machine.copyFrom(first, key);
    await machine.start(['paxosd', ...argsOf(names[i]!)]).logged('join-waits');
  }
  await first.admin('init', '--bootstrap');
  await formed(machines);
  const [members, status] = [await first.admin('members'), await first.admin('status')];
  for (const name of names) for (const output of [members, status]) expect(output).to.include(`${name}:7001`);

  const primary = await primaryOf(machines);
  const clients = new Clients(machines.find((machine) => machine !== primary)!.host.address, 8090);
  await clients.more();
  primary.process.signal('SIGTERM');
  expect((await primary.process.over('the stop')).code).to.equal(0);
  await clients.more();
  await clients.finish();
  expect(clients.failures).to.eql([]);
}

function kubernetesExample(): Example {
  const documents = parseAllDocuments(deployFile('kubernetes-notes.yaml'));
  const ofKind = (kind: string): unknown => documents.find((one) => one.get('kind') === kind)!.toJS();
  const { data } = ofKind('ConfigMap') as { data: Record<string, string> };
  const { metadata, spec } = ofKind('StatefulSet') as {
    metadata: { name: string };
    spec: { serviceName: string; template: { spec: { containers: [{ args: string[] }] } } };
  };
  return {
    config: data['notes.yaml']!,
    names: [0, 1, 2].map((i) => `${metadata.name}-${i}.${spec.serviceName}`),
    argsOf: (name) =>
      spec.template.spec.containers[0].args.map((word) => word.replace('$(POD)', name.split('.')[0]!)),
  };
}

export const rows: Rows = {
  'the settings of kubernetes-notes.yaml form a cluster': () =>
    withSite((site) => runExample(site, kubernetesExample())),
};
