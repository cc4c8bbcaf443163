/**
 * The geometry of the diagram. It is drawn on a stage of fixed size, which the stylesheet scales to the
 * window, so all lengths here are in the stage's units and nothing is measured.
 */

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Size {
  readonly width: number;
  readonly height: number;
}

/** A rectangle, given by its centre. */
export type Box = Point & Size;

export interface Stage extends Size {
  readonly clients: Box;
  readonly legend: Box;
  /** The card of each agent. */
  readonly nodes: readonly Box[];
}

const CARD_HEIGHT = 122;

/** A smaller stage is magnified more, so each has only the room that its nodes need. */
function sizesFor(agents: number, is_narrow: boolean): Size & { readonly card_width: number } {
  if (is_narrow) return { width: 440, height: 740, card_width: 170 };
  return agents > 3
    ? { width: 960, height: 560, card_width: 168 }
    : { width: 790, height: 460, card_width: 196 };
}

/** The client and the legend are beside the first node or, on a narrow screen, above it. */
export function stageFor(agents: number, is_narrow: boolean): Stage {
  const { width, height, card_width } = sizesFor(agents, is_narrow);
  const card = { width: card_width, height: CARD_HEIGHT };
  const corner = { y: 56, width: 206, height: 104 };
  const top = is_narrow ? 124 : 4;
  const ring = {
    x: width / 2,
    y: (height + top - 8) / 2,
    width: width - card.width - 8,
    height: height - card.height - top - 8,
  };
  return {
    width,
    height,
    clients: { ...corner, x: corner.width / 2 + 4 },
    legend: { ...corner, x: width - corner.width / 2 - 4 },
    nodes: ringOf(agents, ring).map((centre) => ({ ...centre, ...card })),
  };
}

/** Returns the corners of a regular polygon, with the first at the top, stretched to fill a box. */
function ringOf(count: number, box: Box): Point[] {
  if (count === 1) return [{ x: box.x, y: box.y }];
  const angles = Array.from({ length: count }, (_unused, i) => (2 * Math.PI * i) / count);
  const right = count === 2 ? 1 : Math.max(...angles.map(Math.sin));
  const bottom = -Math.min(...angles.map(Math.cos));
  return angles.map((angle) => ({
    x: box.x + ((Math.sin(angle) / right) * box.width) / 2,
    y: box.y + ((1 - Math.cos(angle)) / (1 + bottom) - 0.5) * box.height,
  }));
}

/** An arrow between two cards, and the size of its label. */
export interface Route {
  readonly from: Box;
  readonly to: Box;
  readonly label: Size;
}

export interface Placed {
  readonly label: Box;
  readonly arrow: readonly Point[];
}

/** The candidates for a label, best first: the arrow's deflection, and the fraction of the arrow. */
const BENDS = [0, 24, -24, 45, -45, 70, -70, 110, -110, 150, -150];
const FRACTIONS = [0.5, 0.44, 0.56, 0.38, 0.62, 0.3, 0.7];

/** The space around a card that labels leave free for arrowheads. */
const ARROWHEAD_MARGIN = 22;

/** Bends each arrow and places its label so that the labels cover as little as possible. */
export function place<Kind extends Route>(stage: Stage, routes: readonly Kind[]): (Kind & Placed)[] {
  const cards = [stage.clients, stage.legend, ...stage.nodes];
  const taken = [...cards, ...stage.nodes.map((card) => grown(card, ARROWHEAD_MARGIN))];
  const whole = { ...stage, x: stage.width / 2, y: stage.height / 2 };
  const costOf = (box: Box): number =>
    taken.reduce((sum, other) => sum + overlap(box, other), 0) +
    4 * (overlap(box, box) - overlap(box, whole));
  // A short link has the fewest free places, so it is placed first.
  const lengthOf = ({ from, to }: Route): number => Math.round(Math.hypot(to.x - from.x, to.y - from.y));
  return routes
    .toSorted((a, b) => lengthOf(a) - lengthOf(b))
    .map((route) => {
      const { from, to, label } = route;
      // Arrows in opposite directions both bend to their right, which separates them.
      const is_two_way = routes.some((other) => other.from === to && other.to === from);
      const candidates = BENDS.filter((bend) => bend > 0 || !is_two_way).flatMap((bend) =>
        FRACTIONS.map((fraction) => {
          const box = { ...pointOn(from, to, bend, fraction), ...label };
          return { bend, box, cost: Math.round(costOf(box)) };
        }),
      );
      const best = candidates.reduce((a, b) => (b.cost < a.cost ? b : a));
      const arrow = arrowBetween(from, to, best.bend);
      const head = arrow.at(-1) ?? to;
      taken.push(best.box, grown(best.box, 6), grown({ ...head, width: 0, height: 0 }, ARROWHEAD_MARGIN));
      return { ...route, label: best.box, arrow };
    });
}

/** Number of straight segments that approximate an arrow. */
const SEGMENTS = 120;

/** Returns the part of a curve between two cards that is outside both. */
export function arrowBetween(from: Box, to: Box, bend = 0): Point[] {
  const ends = [grown(from, 2), grown(to, 4)];
  const points = Array.from({ length: SEGMENTS }, (_unused, i) => pointOn(from, to, bend, i / SEGMENTS));
  return points.filter((point) => ends.every((end) => overlap({ ...point, width: 1, height: 1 }, end) === 0));
}

/** Returns a point of the parabola whose middle is `bend` to the right of the straight line. */
function pointOn(from: Point, to: Point, bend: number, fraction: number): Point {
  const dx = to.x - from.x;
  const dy = to.y - from.y;
  const aside = (4 * bend * fraction * (1 - fraction)) / (Math.hypot(dx, dy) || 1);
  return { x: from.x + fraction * dx - aside * dy, y: from.y + fraction * dy + aside * dx };
}

function grown(box: Box, margin: number): Box {
  return { ...box, width: box.width + 2 * margin, height: box.height + 2 * margin };
}

/** Returns the area that two boxes share. */
function overlap(a: Box, b: Box): number {
  const shared = (distance: number, one: number, other: number): number =>
    Math.max(0, Math.min(one, other, (one + other) / 2 - Math.abs(distance)));
  return shared(a.x - b.x, a.width, b.width) * shared(a.y - b.y, a.height, b.height);
}

/** Returns the custom properties with which the stylesheet positions a box on the stage. */
export function styleOf({ x, y, width, height }: Box): Record<string, string> {
  return { '--x': `${x}`, '--y': `${y}`, '--width': `${width}`, '--height': `${height}` };
}
