import acceptedIsNotChosen from './accepted-is-not-chosen.txt';
import asleep from './asleep.txt';
import beforeTheDisk from './before-the-disk.txt';
import countedTwice from './counted-twice.txt';
import duel from './duel.txt';
import hole from './hole.txt';
import mostVotes from './most-votes.txt';
import normalCase from './normal-case.txt';
import promiseOnDisk from './promise-on-disk.txt';
import twoAtRoundZero from './two-at-round-zero.txt';

export interface Lesson {
  readonly id: string;
  readonly title: string;
  /** A scenario whose prose includes tasks for the reader. */
  readonly text: string;
  /** Whether the lesson demonstrates a known bug that loses a value. */
  readonly isMistake: boolean;
}

/** In recommended order. */
export const LESSONS: readonly Lesson[] = [
  { id: 'normal-case', title: 'The normal case', text: normalCase, isMistake: false },
  { id: 'promise-on-disk', title: 'Durable promises', text: promiseOnDisk, isMistake: false },
  { id: 'duel', title: 'Duelling proposers', text: duel, isMistake: false },
  { id: 'hole', title: 'A hole in the log', text: hole, isMistake: false },
  { id: 'asleep', title: 'A paused leader', text: asleep, isMistake: false },
  {
    id: 'accepted-is-not-chosen',
    title: 'Accepted is not chosen',
    text: acceptedIsNotChosen,
    isMistake: true,
  },
  { id: 'two-at-round-zero', title: 'Two leaders in round 0', text: twoAtRoundZero, isMistake: true },
  { id: 'most-votes', title: 'Most votes instead of highest round', text: mostVotes, isMistake: true },
  { id: 'counted-twice', title: 'A vote counted twice', text: countedTwice, isMistake: true },
  { id: 'before-the-disk', title: 'Acknowledged before fsync', text: beforeTheDisk, isMistake: true },
];
