import type { Node } from './node/node.js';

/** A process that has not stopped after this long is killed. */
const TIMEOUT_MS = 10_000;

/** Restarts a node with another application version. `stop` shuts it down gracefully, as on SIGTERM. */
export function changeVersion(
  node: Node,
  version: number,
  how: 'stop' | 'kill' | 'power',
  down_ms: number,
): void {
  const { incarnation, world } = node;
  node.app_version = version;
  const restart = (): void => {
    if (node.incarnation === incarnation && incarnation !== undefined) {
      node.crashFor(how === 'power', down_ms);
    }
  };
  if (incarnation === undefined || how !== 'stop') return restart();
  world.schedule.after(TIMEOUT_MS, restart);
  world.stir();
  incarnation.leave().then(
    () => world.enter(restart),
    // A disk error does not prevent the process from exiting.
    (error: unknown) => ('code' in (error as Error) ? world.enter(restart) : world.fail(error as Error)),
  );
}
