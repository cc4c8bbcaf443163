import { expect } from 'chai';

import { entry } from '../../src/core/types/ids.js';
import type { SystemEntry } from '../../src/core/types/system-entry.js';
import {
  PendingActions,
  type ActionEvent,
  type RequestedActions,
} from '../../src/net/log/pending-actions.js';

/** An entry of the log: a request whose answer wishes something, or what a leader has logged. */
type Step = { readonly wishing: RequestedActions } | { readonly own: SystemEntry };

const STEPS = 6;

/** By then all times have come. */
const END_MS = 3;

const REQUESTS: readonly Step[] = [
  { wishing: { later: [{ value: 'a', at_ms: 1 }] } },
  { wishing: { later: [{ value: 'a', at_ms: 2 }] } },
  { wishing: { later: [{ value: 'a' }, { value: 'b', at_ms: 2 }] } },
  { wishing: { call: [{ name: 'c', value: 'a', until_ms: 2 }] } },
];

/** What leaders may log about a wish, whatever they know: by clocks that are right, or slow, or were put back. */
const ABOUT: readonly SystemEntry[] = [{ time_ms: 1 }, { time_ms: 2 }, { time_ms: 0, outcome: 'done' }];

/** A wish as somebody sees it who only reads the log. */
interface Seen {
  readonly key: string;
  readonly what: string;
  readonly at_ms: number;
  /** It was heard, moved or given up. */
  readonly is_over: boolean;
}

/** A log, and what it has led to by the plain reading of the rules. */
interface Place {
  readonly log: readonly Step[];
  readonly time_ms: number;
  readonly seen: readonly Seen[];
  readonly heard: readonly (string | undefined)[];
}

function textOf(heard: ActionEvent | undefined): string | undefined {
  return heard && `${heard.called ?? ''} ${heard.value} ${heard.outcome ?? ''}`;
}

/** One life of the program, or several: it ends behind each of these entries, and begins with what was saved there. */
function live(
  log: readonly Step[],
  ends: (at: number) => boolean,
): Pick<Place, 'heard'> & { wishes: PendingActions } {
  let wishes = new PendingActions();
  let time_ms = 0;
  const heard = log.map((step, at) => {
    if (ends(at)) wishes = new PendingActions([...wishes.open.values()]);
    if ('wishing' in step) {
      wishes.answered(entry(at), step.wishing);
      return undefined;
    }
    time_ms = Math.max(time_ms, step.own.time_ms);
    return textOf(wishes.applySystemEntry(step.own, time_ms));
  });
  return { heard, wishes };
}

function wish(place: Place, { later = [], call = [] }: RequestedActions): Place {
  const log = [...place.log, { wishing: { later, call } }];
  const open = [...live(log, () => false).wishes.open.values()];
  const fresh = open.filter(({ key }) => key.startsWith(`${place.log.length}.`));
  const keyOf = (value: string, name?: string): string =>
    fresh.find((one) => one.value === value && ('name' in one ? one.name : undefined) === name)?.key ?? '';
  let { seen } = place;
  for (const { value, at_ms } of later) {
    seen = seen.map((one) => (one.what === ` ${value} ` ? { ...one, is_over: true } : one));
    if (at_ms !== undefined)
      seen = [...seen, { key: keyOf(value), what: ` ${value} `, at_ms, is_over: false }];
  }
  for (const { value, name, until_ms = Infinity } of call)
    seen = [...seen, { key: keyOf(value, name), what: `${name} ${value} `, at_ms: until_ms, is_over: false }];
  return { ...place, log, seen, heard: [...place.heard, undefined] };
}

function say(place: Place, own: SystemEntry): Place {
  const time_ms = Math.max(place.time_ms, own.time_ms);
  const isCall = place.seen.find(({ key }) => key === own.of)?.what.startsWith('c') === true;
  const counts = ({ key, at_ms, is_over }: Seen): boolean =>
    key === own.of && !is_over && (own.outcome === undefined ? at_ms <= time_ms : isCall);
  const found = place.seen.find(counts);
  const text = found && `${found.what}${isCall ? (own.outcome ?? 'unknown') : ''}`;
  const seen = place.seen.map((one) => (one === found ? { ...one, is_over: true } : one));
  return { log: [...place.log, { own }], time_ms, seen, heard: [...place.heard, text] };
}

function next(place: Place): Place[] {
  const about = place.seen.flatMap(({ key }) => ABOUT.map((own) => ({ ...own, of: key })));
  const entries: SystemEntry[] = [{ time_ms: 1 }, { time_ms: 2 }, ...about];
  return [
    ...REQUESTS.flatMap((step) => ('wishing' in step ? [wish(place, step.wishing)] : [])),
    ...entries.map((own) => say(place, own)),
  ];
}

/** Places from which the same follows have the same. */
function follows({ time_ms, seen }: Place): string {
  const open = seen.filter(({ is_over }) => !is_over).map(({ what, at_ms }) => `${what}${at_ms}`);
  return JSON.stringify([time_ms, open, seen.length > open.length]);
}

/** A leader whose clock is right logs what is due, and the program hears it. */
function finish(place: Place): Place {
  const { wishes } = live(place.log, () => false);
  return wishes.due(END_MS, 99).due.reduce((at, { key: of }) => say(at, { time_ms: END_MS, of }), place);
}

function check(place: Place): void {
  const open = place.seen.filter(({ is_over }) => !is_over).map(({ key }) => key);
  const wanted = JSON.stringify([place.heard, open.sort()]);
  const last = place.log.length - 1;
  for (const ends of [() => false, () => true, (at: number) => at === last]) {
    const { heard, wishes } = live(place.log, ends);
    const found = JSON.stringify([heard, [...wishes.open.keys()].sort()]);
    if (found !== wanted) expect(found, JSON.stringify(place.log)).to.equal(wanted);
  }
}

describe('every order of wishing, ringing and beginning anew', () => {
  it(`has each alarm heard once, and none early, ${STEPS} steps deep`, () => {
    let places: Place[] = [{ log: [], time_ms: 0, seen: [], heard: [] }];
    const known = new Set<string>();
    for (let depth = 1; depth <= STEPS; depth++) {
      const reached = places.flatMap(next);
      reached.forEach(check);
      places = reached.filter((place) => known.size < known.add(follows(place)).size);
      for (const place of places) {
        const end = finish(place);
        check(end);
        expect(end.seen.filter(({ is_over }) => !is_over)).to.deep.equal([]);
      }
    }
    expect(known.size).to.be.above(400);
  });
});
