import type { Sent } from '../network.js';

/** A position in percent of the diagram's width and height. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

/** The client's position, next to the first node. */
export const CLIENT: Point = { x: 13, y: 12 };

/** Arranges the agents in a ring with the first at the top. */
export function positionOf(agent: number, agents: number): Point {
  if (agents === 1) return { x: 50, y: 50 };
  const angle = (2 * Math.PI * agent) / agents - Math.PI / 2;
  const is_triangle = agents === 3;
  return {
    x: 50 + 36 * Math.cos(angle) * (is_triangle ? 1.03 : 1),
    y: (is_triangle ? 56 : 51) + 37 * Math.sin(angle) * (is_triangle ? 1.05 : 1),
  };
}

/** On a link with less vertical extent, the two directions are drawn above and below it. */
const MAX_RISE = 27;

/** Position of a message in transit, as a fraction of its link. */
const REST = 0.4;

export interface Rest extends Point {
  /** The side on which the stack grows, so that the two directions do not overlap. */
  readonly side: 'above' | 'below' | 'on';
}

/** Returns the position of a link's messages, which is nearer to the sender. */
export function restOf({ from, to }: Pick<Sent, 'from' | 'to'>, agents: number): Rest {
  const a = positionOf(from, agents);
  const b = positionOf(to, agents);
  const is_flat = Math.abs(a.y - b.y) < MAX_RISE;
  // Stagger a broadcast, whose messages to adjacent nodes would otherwise overlap.
  const shift = agents > 3 && to % 2 === 1 ? 0.15 : 0;
  const part = is_flat ? 0.5 : REST + shift;
  return {
    x: a.x + part * (b.x - a.x),
    y: a.y + part * (b.y - a.y),
    side: is_flat ? (a.x < b.x ? 'above' : 'below') : 'on',
  };
}
