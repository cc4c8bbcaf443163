import acceptedIsNotChosen from './accepted-is-not-chosen.txt';
import adoption from './adoption.txt';
import asleep from './asleep.txt';
import beforeTheDisk from './before-the-disk.txt';
import catchUp from './catch-up.txt';
import countedTwice from './counted-twice.txt';
import duel from './duel.txt';
import failover from './failover.txt';
import highestRound from './highest-round.txt';
import hole from './hole.txt';
import mostVotes from './most-votes.txt';
import normalCase from './normal-case.txt';
import promiseOnDisk from './promise-on-disk.txt';
import retry from './retry.txt';
import twoAtRoundZero from './two-at-round-zero.txt';

export interface Lesson {
  /** Shared links contain it, so it must not change. */
  readonly id: string;
  readonly title: string;
  /** A scenario with labelled paragraphs (`tools/lab/lesson.ts`). */
  readonly text: string;
  /** Whether the lesson switches off a rule and loses a value. */
  readonly isMistake: boolean;
  /** Whether the nodes' promises are hidden, because only a later lesson explains them. */
  readonly precedesPromises?: boolean;
}

/** Each lesson builds on those before it, and refers to them by number. */
export const LESSONS: readonly Lesson[] = [
  {
    id: 'normal-case',
    title: 'A write and its majority',
    text: normalCase,
    isMistake: false,
    precedesPromises: true,
  },
  { id: 'failover', title: 'A failover: rounds and promises', text: failover, isMistake: false },
  { id: 'adoption', title: 'A candidate with an empty log', text: adoption, isMistake: false },
  { id: 'duel', title: 'Competing candidates', text: duel, isMistake: false },
  { id: 'asleep', title: 'A paused leader', text: asleep, isMistake: false },
  { id: 'highest-round', title: 'Conflicting reports', text: highestRound, isMistake: false },
  { id: 'hole', title: 'A hole in the log', text: hole, isMistake: false },
  { id: 'catch-up', title: 'Catching up', text: catchUp, isMistake: false },
  { id: 'retry', title: 'Retrying a write', text: retry, isMistake: false },
  {
    id: 'accepted-is-not-chosen',
    title: 'Accepted is not chosen',
    text: acceptedIsNotChosen,
    isMistake: true,
  },
  { id: 'counted-twice', title: 'A vote counted twice', text: countedTwice, isMistake: true },
  { id: 'before-the-disk', title: 'A vote that is not on disk', text: beforeTheDisk, isMistake: true },
  { id: 'promise-on-disk', title: 'A promise that is not on disk', text: promiseOnDisk, isMistake: true },
  { id: 'two-at-round-zero', title: 'Two leaders in round 0', text: twoAtRoundZero, isMistake: true },
  { id: 'most-votes', title: 'Most votes instead of highest round', text: mostVotes, isMistake: true },
];

export function numberOf(lesson: Lesson): number {
  return LESSONS.indexOf(lesson) + 1;
}
