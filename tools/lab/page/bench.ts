import { useCallback, useEffect, useMemo, useState } from 'preact/hooks';
import { withoutFieldNames, type Label } from '../labels.js';
import { shortened } from '../node-view.js';
import { Laboratory } from '../laboratory.js';
import { Playback } from '../playback.js';
import type { View } from '../view.js';
import { readRecording } from '../../../src/recording/text.js';
import { LESSONS, type Lesson } from './lessons/index.js';
import { addressOf, useAddress } from './address.js';
import type { LinkTarget } from './link.js';

/** Milliseconds per step during playback. */
export const PACES = { slow: 2_400, steady: 1_200, quick: 400 } as const;
export type Pace = keyof typeof PACES;

/** The state and actions of the laboratory page. Any change redraws the entire page. */
export interface Bench {
  /** The displayed cluster: an interactive laboratory or a read-only recording. */
  readonly view: View;
  readonly lab: Laboratory | undefined;
  /** The open lesson, if any. */
  readonly lesson: Lesson | undefined;
  /** The following lesson, once this one is complete. */
  readonly nextLesson: Lesson | undefined;
  /** The earliest position to which the reader can step back. */
  readonly first: number;
  /** The error from the last action, or ''. */
  readonly error_text: string;
  /** Abbreviates a value for display. */
  readonly label: Label;
  readonly isPlaying: boolean;
  readonly pace: Pace;
  /** Runs scenario commands in order. Returns false if one has failed. */
  act(...commands: readonly string[]): boolean;
  /** Takes the next step, or opens the next lesson at the end of one. */
  forward(): void;
  /** Records the index of the reader's choice, and takes the next step. */
  predict(choice: number): void;
  back(): void;
  goTo(at: number): void;
  returnToScript(): void;
  play(on: boolean): void;
  setPace(pace: Pace): void;
  /** Opens another run. Throws if it is invalid, and then leaves the current one unchanged. */
  open(place: LinkTarget): void;
  /** Returns a link to the current state. */
  link(): Promise<string>;
}

/** A `Bench` that accepts commands. */
export type Workbench = Bench & { readonly lab: Laboratory };

export function isWorkbench(bench: Bench): bench is Workbench {
  return bench.lab !== undefined;
}

/** Returns the scenario of a sandbox cluster. */
export function freeText(agents: number): string {
  return `> cluster ${agents}\n> start all\n`;
}

interface Opened {
  readonly view: View;
  readonly lab: Laboratory | undefined;
  readonly lesson: Lesson | undefined;
}

/** Opens a link target at its position, or by default after its setup commands. */
function opened({ lesson, text, work, at }: LinkTarget): Opened {
  const found = LESSONS.find(({ id }) => id === lesson);
  if (lesson !== undefined && found === undefined) throw new Error(`there is no lesson "${lesson}"`);
  if (text?.startsWith('{') === true) {
    const view = new Playback(readRecording(text));
    view.goTo(Number.isFinite(at) ? at : 0);
    return { view, lab: undefined, lesson: undefined };
  }
  const lab = new Laboratory(found?.text ?? text ?? freeText(3), work);
  const { steps } = lab.script;
  // Run to the end once, so that an invalid command is reported immediately.
  if (text !== undefined) lab.goTo(steps.length);
  const first_prose = steps.findIndex(({ prose }, i) => i > 0 && prose !== '');
  lab.goTo(Math.max(lab.first, Number.isFinite(at) ? at : first_prose));
  return { view: lab, lab, lesson: found };
}

/** Holds the page state. The laboratory is mutable, so a counter forces redraws. */
export function useBench(): Bench {
  const [state, setState] = useState(() => opened({ lesson: LESSONS[0]?.id ?? '', at: Infinity }));
  const [error_text, setErrorText] = useState('');
  const [, redraw] = useState(0);
  const [isPlaying, play] = useState(false);
  const [pace, setPace] = useState<Pace>('steady');
  const [visit, setVisit] = useState(0);
  const { view, lab, lesson } = state;

  const attempt = useCallback((what: () => void): boolean => {
    redraw((n) => n + 1);
    try {
      what();
      setErrorText('');
      return true;
    } catch (error) {
      play(false);
      setErrorText(error instanceof Error ? error.message : String(error));
      return false;
    }
  }, []);

  const actions = useMemo(
    () => ({
      act: (...commands: readonly string[]) =>
        attempt(() => {
          for (const command of commands) lab?.do(command);
        }),
      forward: () =>
        attempt(() => {
          if (!view.forward()) play(false);
        }),
      back: () => attempt(() => view.back()),
      goTo: (at: number) => attempt(() => view.goTo(at)),
      returnToScript: () => attempt(() => lab?.returnToScript()),
      predict: (choice: number) => attempt(() => lab?.predict(choice)),
      link: () => addressOf(placeOf({ view, lab, lesson })),
    }),
    [view, lab, lesson, attempt],
  );
  const onLink = useCallback(
    (place: LinkTarget) => {
      play(false);
      attempt(() => setState(opened(place)));
    },
    [attempt],
  );
  const open = (place: LinkTarget): void => {
    setState(opened(place));
    setVisit(visit + 1);
    setErrorText('');
    play(false);
  };
  // A link that could not be opened stays in the URL, where the reader can correct it.
  useAddress({ place: error_text === '' ? placeOf(state) : undefined, visit, onLink, onError: setErrorText });
  usePlaying(isPlaying, pace, state, actions.forward, play);
  const nextLesson = lab?.isOver === true ? lessonAfter(lesson) : undefined;
  const forward = (): void => {
    if (nextLesson === undefined || lab?.hasBranched === true) actions.forward();
    else open({ lesson: nextLesson.id, at: Infinity });
  };
  const first = lab?.first ?? 0;
  const label = lab === undefined ? withoutFieldNames : shortened;
  const seen = { view, lab, lesson, nextLesson, first, error_text, label, isPlaying, pace };
  return { ...seen, ...actions, forward, open, play, setPace };
}

function lessonAfter(lesson: Lesson | undefined): Lesson | undefined {
  return lesson && LESSONS[LESSONS.indexOf(lesson) + 1];
}

function placeOf({ view: { at }, lab, lesson }: Opened): LinkTarget {
  if (lab === undefined) return { at };
  return { ...(lesson === undefined ? { text: lab.openedText } : { lesson: lesson.id }), work: lab.work, at };
}

/** Plays until the tab is hidden, the reader must act, a violation occurs, or the cluster becomes idle. */
function usePlaying(
  is_playing: boolean,
  pace: Pace,
  { view, lab }: Opened,
  forward: () => void,
  play: (on: boolean) => void,
): void {
  useEffect(() => {
    if (!is_playing) return;
    // If the cluster is already idle, keep playing to show its heartbeats.
    const was_quiet = lab?.isQuiet === true;
    const timer = setInterval(() => {
      const is_done =
        document.hidden ||
        lab?.isLesson === true ||
        lab?.ahead?.yours === true ||
        (lab?.isQuiet === true && !was_quiet);
      if (!is_done) forward();
      if (is_done || view.violations.length > 0) play(false);
    }, PACES[pace]);
    return () => clearInterval(timer);
  }, [is_playing, pace, view, lab, forward, play]);
}
