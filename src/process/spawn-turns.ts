import { Turns } from '../common/turns.js';

/**
 * Starting a process copies the node's page tables on the main thread, which takes tens of milliseconds with a large
 * heap, and a dozen calls may start together.
 */
export const SPAWN_TURNS = new Turns();
