import type { Sent } from '../../lab/core-node.js';

/** A place in the diagram, in hundredths of its width and height. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

/** Beside the first node. */
export const CLIENT: Point = { x: 13, y: 12 };

/** Agents stand in a ring, the first one on top. */
export function positionOf(agent: number, agents: number): Point {
  if (agents === 1) return { x: 50, y: 50 };
  const angle = (2 * Math.PI * agent) / agents - Math.PI / 2;
  const isTriangle = agents === 3;
  return {
    x: 50 + 36 * Math.cos(angle) * (isTriangle ? 1.03 : 1),
    y: (isTriangle ? 56 : 51) + 37 * Math.sin(angle) * (isTriangle ? 1.05 : 1),
  };
}

/** On a way that rises less, the two directions lie above and below each other. */
const MAX_RISE = 27;

/** How far on its way a message waits to be delivered. */
const REST = 0.4;

export interface Rest extends Point {
  /** On which side of the way the pile grows, so that both directions have room. */
  readonly side: 'above' | 'below' | 'on';
}

/** Where what is on its way between two waits; those the other way wait nearer to their own sender. */
export function restOf({ from, to }: Pick<Sent, 'from' | 'to'>, agents: number): Rest {
  const [a, b] = [positionOf(from, agents), positionOf(to, agents)];
  const isFlat = Math.abs(a.y - b.y) < MAX_RISE;
  // From one of many, those to neighbours would lie side by side.
  const shift = agents > 3 && to % 2 === 1 ? 0.15 : 0;
  const part = isFlat ? 0.5 : REST + shift;
  return {
    x: a.x + part * (b.x - a.x),
    y: a.y + part * (b.y - a.y),
    side: isFlat ? (a.x < b.x ? 'above' : 'below') : 'on',
  };
}
