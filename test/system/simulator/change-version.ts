import { FINAL_SNAPSHOT_MS } from '../../../src/app/upgrade/final-snapshot.js';
import type { Node } from './node/node.js';
import { mustHold } from './report/failure.js';
import type { Exit } from './world/plan.js';

/** A process that has not stopped after this long is killed, as by `paxosd cluster`. */
const TIMEOUT_MS = FINAL_SNAPSHOT_MS + 10_000;

/** A successor starts its application within this time after its predecessor has stopped. */
const SUCCESSION_MS = 1_000;

/** Replaces the application's files on a machine. */
export function install(node: Node, version: number): void {
  const { world } = node;
  const { count, last_ms } = world.stops;
  const since_ms = world.schedule.now_ms - last_ms;
  // Nothing can stop an operator from replacing the files of a successor that has just been checked.
  const is_racing = since_ms > 0 && (count > 0 || since_ms < SUCCESSION_MS);
  const is_idle = node.state?.config.app_follows === false && node.incarnation?.app === undefined;
  if (is_racing && is_idle && version !== node.app_version) world.disturb();
  node.app_version = version;
}

/** Restarts a node with another application version. */
export function changeVersion(
  node: Node,
  version: number,
  how: Exit,
  down_ms: number,
  installs_afterwards = false,
): void {
  const { incarnation, world } = node;
  if (!installs_afterwards) install(node, version);
  node.knows_version = true;
  node.given_version = undefined;
  if (incarnation === undefined) return;
  if (how === 'kill' || how === 'power') return node.crashFor(how === 'power', down_ms);
  if (incarnation.is_leaving) return;
  world.schedule.after(TIMEOUT_MS, () => {
    if (node.incarnation !== incarnation) return;
    mustHold(world.plan.versions?.heals_all !== true, 'liveness', () => `node ${node.index} does not stop`);
    node.crashFor(false, down_ms);
  });
  const exit = (): void => {
    world.stops.count--;
    world.stops.last_ms = world.schedule.now_ms;
    if (installs_afterwards) node.app_version = version;
    if (node.incarnation === incarnation) node.exitFor(down_ms);
  };
  world.stops.count++;
  world.stops.last_ms = world.schedule.now_ms;
  world.stir();
  incarnation.leave(how).then(
    () => world.enter(exit),
    // A disk error does not prevent the process from exiting.
    (error: unknown) => ('code' in (error as Error) ? world.enter(exit) : world.fail(error as Error)),
  );
}
