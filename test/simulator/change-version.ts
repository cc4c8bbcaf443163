import type { Node } from './node/node.js';

/** A process that was told to stop, and hasn't by then, is killed. */
const TIMEOUT_MS = 10_000;

/** A machine comes back with another version of the application. `stop`: its process is told to, as at SIGTERM. */
export function changeVersion(
  node: Node,
  version: number,
  how: 'stop' | 'kill' | 'power',
  down_ms: number,
): void {
  const { life, world } = node;
  node.app_version = version;
  const restart = (): void => {
    if (node.life === life && life !== undefined) node.crashFor(how === 'power', down_ms);
  };
  if (life === undefined || how !== 'stop') return restart();
  world.schedule.after(TIMEOUT_MS, restart);
  world.stir();
  life.leave().then(
    () => world.enter(restart),
    // What its disk refuses keeps no process from ending.
    (error: unknown) => ('code' in (error as Error) ? world.enter(restart) : world.fail(error as Error)),
  );
}
