import type { TestNode } from './cluster.js';
import { eventually, runToEnd } from './process.js';

/** Accepts the version of each node that is blocked by its different responses. Returns whether there was one. */
export async function acceptDifferences(nodes: readonly TestNode[]): Promise<boolean> {
  let has_found = false;
  for (const node of nodes) {
    const { rollout, app } = (await node.status()) ?? {};
    if (rollout?.awaits_acceptance !== true || app?.version === undefined) continue;
    has_found = true;
    // Nodes accept this command only from the members' machines.
    await runToEnd([
      ...node.within,
      process.execPath,
      node.script,
      'accept-version',
      app.version,
      '--ask',
      node.name,
    ]);
  }
  return has_found;
}

/** Waits until the first node reports another active version than `old`, and accepts any differences meanwhile. */
export async function untilCutover(
  nodes: readonly TestNode[],
  old: string | null | undefined,
): Promise<void> {
  await eventually('the cutover', async () => {
    await acceptDifferences(nodes);
    return ((await nodes[0]!.status())?.deciding ?? old) !== old || undefined;
  });
}
