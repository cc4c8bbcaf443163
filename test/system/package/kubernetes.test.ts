import { copyFileSync } from 'node:fs';
import { expect } from 'chai';
import { parseAllDocuments } from 'yaml';
import { readText } from '../../project/docs/markdown.js';
import { containerGuide } from './systems/guide.js';
import { bootWithPaxosd, DEBIAN, importImage, wrappingContainerfile } from './systems/images.js';
import { formClient, Notes } from './systems/notes.js';
import { describeSystems, prepare, useSite, type System } from './systems/systems.js';

/** Runs the manifests and commands of docs/guides/containers.md on a disposable Kubernetes cluster with one node. */

const NODE_PORT = 30_080;

/** Exposes the service to the test's clients. */
const EXPOSE = { spec: { type: 'NodePort', ports: [{ port: 80, nodePort: NODE_PORT }] } };

/** The guide's changes for an image that contains paxosd. */
const USE_WRAPPED_IMAGE = [
  { op: 'replace', path: '/spec/template/spec/containers/0/image', value: 'notes-replicated' },
  ...['initContainers', 'containers/0/command', 'containers/0/volumeMounts/0', 'volumes/1'].map((path) => ({
    op: 'remove',
    path: `/spec/template/spec/${path}`,
  })),
];

/** Lets the pods of a manifest share one machine. */
function manifest(name: string): string {
  const documents = parseAllDocuments(readText(`docs/deploy/${name}`));
  for (const document of documents) {
    if (document.get('kind') === 'StatefulSet') document.deleteIn(['spec', 'template', 'spec', 'affinity']);
  }
  return documents.map((document) => document.toString()).join('');
}

describeSystems('the manifests under Kubernetes', () => {
  const site = useSite();
  let system: System;
  let notes: Notes;

  async function healthy(name = 'notes'): Promise<void> {
    await system.run(`kubectl rollout status statefulset ${name}`);
    await system.until(
      `kubectl exec ${name}-0 -- /paxosd/paxosd members --wait`,
      'the cluster tolerates 1 failure',
    );
  }

  async function makePrimary(pod: string): Promise<void> {
    await system.until(`kubectl exec ${pod} -- /paxosd/paxosd exec --move -- true`);
  }

  before(async () => {
    await prepare('kubernetes');
    copyFileSync('test/system/package/systems/kubernetes.sh', `${site().files}/kubernetes.sh`);
    system = (await bootWithPaxosd(site(), [1]))[0]!;
    await importImage(system, DEBIAN);
    await system.write('notes.Containerfile', wrappingContainerfile(DEBIAN.command));
    await system.run(`${containerGuide('key new').split('\n')[0]}
      docker build --tag notes-replicated - < notes.Containerfile
      /mnt/files/kubernetes.sh ${system.address} paxosd notes notes-replicated`);
    for (const name of ['kubernetes.yaml', 'kubernetes-notes.yaml']) await system.write(name, manifest(name));
    const url = `http://${system.address}:${NODE_PORT}/`;
    notes = new Notes(site(), formClient([url], url));
  });

  it('forms a cluster around an unmodified image', async () => {
    await system.run(containerGuide('kubernetes-notes.yaml'));
    await system.run(`kubectl patch service notes --patch '${JSON.stringify(EXPOSE)}'`);
    await healthy();
    await notes.writeDuring(() => makePrimary('notes-1'));
  });

  it('loses no write in a rolling update to a wrapped image', async () => {
    await notes.writeDuring(async () => {
      await system.run(
        `kubectl patch statefulset notes --type json --patch '${JSON.stringify(USE_WRAPPED_IMAGE)}'`,
      );
      await healthy();
    });
    const images = await system.run(
      `kubectl get pods --output 'jsonpath={.items[*].spec.containers[0].image}'`,
    );
    expect(images).to.equal('notes-replicated notes-replicated notes-replicated');
  });

  it("loses no write when the primary's pod is deleted", async () => {
    await makePrimary('notes-1');
    await notes.writeDuring(async () => {
      await system.run('kubectl delete pod notes-1');
      await healthy();
    });
  });

  it("loses no write when the primary's volume is lost", async () => {
    const [delete_claim, delete_pod, replace = ''] = containerGuide('persistentvolumeclaim').split('\n');
    await makePrimary('notes-2');
    await notes.writeDuring(async () => {
      await system.run(`${delete_claim}\n${delete_pod}`);
      await system.until('kubectl logs --follow notes-2', '/paxosd/paxosd replace');
      await system.run(replace);
      await healthy();
      await makePrimary('notes-2');
    });
  });

  it('runs the key-value application through the deletion of all pods', async () => {
    await system.run(
      `kubectl delete statefulset notes --ignore-not-found\n${containerGuide('kubernetes.yaml')}`,
    );
    await healthy('paxosd');
    await system.run(
      'umask 077; paxosd/bin/paxosd key client web --role write --key cluster.key > web.client',
    );
    await system.write('/etc/resolv.conf', `nameserver ${system.address}\nsearch default.svc.cluster.local`);
    const client = 'paxosd/bin/kvclient --as web.client paxosd-0.paxosd:7001';
    await system.run(`${client} put greeting hello`);
    // kubectl's own wait can miss a deletion, because the StatefulSet creates a pod of the same name at once.
    const uids = `kubectl get pods --selector app=paxosd --no-headers --output custom-columns=:metadata.uid`;
    await system.run(`${uids} > old-pods && kubectl delete pods --selector app=paxosd --wait=false`);
    await system.run(`while ${uids} | grep --file old-pods; do sleep 1; done`);
    await healthy('paxosd');
    expect(await system.run(`${client} get greeting`)).to.equal('hello\n');
  });
});
