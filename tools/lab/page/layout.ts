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

const CLIENTS: Box = { x: 107, y: 56, width: 206, height: 104 };

/** The space between a card and the edge of the stage. */
const MARGIN = 4;

export function stageFor(agents: number, is_narrow: boolean): Stage {
  return is_narrow ? narrowStage(agents) : wideStage(agents);
}

/** The nodes form a ring, with the client and the legend beside the first. */
function wideStage(agents: number): Stage {
  // A smaller stage is magnified more, so each has only the room that its nodes need.
  const { width, height } = agents > 3 ? { width: 960, height: 560 } : { width: 790, height: 460 };
  const card = { width: agents > 3 ? 168 : 196, height: CARD_HEIGHT };
  const ring = {
    x: width / 2,
    y: (height - MARGIN) / 2,
    width: width - card.width - 2 * MARGIN,
    height: height - card.height - 3 * MARGIN,
  };
  return {
    width,
    height,
    clients: CLIENTS,
    legend: { ...CLIENTS, x: width - CLIENTS.x },
    nodes: ringOf(agents, ring).map((centre) => ({ ...centre, ...card })),
  };
}

/**
 * On a phone, the diagram shares the screen with the text, so it must be low. The client and the nodes go
 * clockwise around two columns. The messages are between the rows, and the legend is below them.
 */
function narrowStage(agents: number): Stage {
  const width = 448;
  const card = { width: 170, height: CARD_HEIGHT };
  const legend = { x: width / 2, width, height: 22 };
  const rows = Math.ceil((agents + 1) / 2);
  const gap = rows > 2 ? 96 : 170;
  const height = rows * card.height + (rows - 1) * gap + legend.height + 3 * MARGIN;
  const left = MARGIN + card.width / 2;
  const nodes = Array.from({ length: agents }, (_unused, i) => {
    const is_right = i < rows;
    const row = is_right ? i : 2 * rows - 1 - i;
    const y = MARGIN + card.height / 2 + row * (card.height + gap);
    return { ...card, x: is_right ? width - left : left, y };
  });
  return { width, height, clients: CLIENTS, legend: { ...legend, y: height - legend.height / 2 }, nodes };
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
  const opaque = [...cards];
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
          const box = movedInto(stage, { ...pointOn(from, to, bend, fraction), ...label });
          return { bend, box, cost: Math.round(costOf(box)) };
        }),
      );
      const best = candidates.reduce((a, b) => (b.cost < a.cost ? b : a));
      const arrow = arrowBetween(from, to, best.bend);
      const head = arrow.at(-1) ?? to;
      const box = nearestFree(stage, best.box, opaque);
      opaque.push(box);
      taken.push(box, grown(box, 6), grown({ ...head, width: 0, height: 0 }, ARROWHEAD_MARGIN));
      return { ...route, label: box, arrow };
    });
}

/** The vertical distance between the places that `nearestFree` tries. */
const SEARCH_STEP = 4;

/** Moves a label that would cover something off its arrow, if there is room. It names its route itself. */
function nearestFree(stage: Stage, label: Box, opaque: readonly Box[]): Box {
  const isFree = (box: Box): boolean => opaque.every((other) => overlap(grown(box, 1), other) === 0);
  if (isFree(label)) return label;
  const distanceOf = ({ x, y }: Point): number => Math.hypot(x - label.x, y - label.y);
  const free: Box[] = [];
  for (let y = label.height / 2; y <= stage.height - label.height / 2; y += SEARCH_STEP) {
    // Places in columns leave the most room for further labels.
    for (let x = label.width / 2 + MARGIN; x < stage.width; x += label.width + MARGIN) {
      const box = movedInto(stage, { ...label, x, y });
      if (isFree(box)) free.push(box);
    }
  }
  return free.toSorted((a, b) => distanceOf(a) - distanceOf(b))[0] ?? label;
}

/** Moves a label sideways until it is on the stage. Two then fit beside each other on a narrow one. */
function movedInto({ width }: Stage, box: Box): Box {
  const least = box.width / 2 + MARGIN;
  return { ...box, x: Math.min(Math.max(box.x, least), width - least) };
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
