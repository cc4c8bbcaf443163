import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { labelsFor, type Label } from '../labels.js';
import { Laboratory } from '../laboratory.js';
import { Playback } from '../playback.js';
import type { View } from '../view.js';
import { readRecording } from '../../../src/recording/text.js';
import { LESSONS, type Lesson } from './lessons/index.js';
import { readLink, writeLink, type LinkTarget } from './link.js';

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
  /** The index of each choice that the reader has made in this lesson, by the position of its prediction. */
  readonly answers: ReadonlyMap<number, number>;
  /** The error from the last action, or ''. */
  readonly error_text: string;
  /** Abbreviates a value for display. */
  readonly label: Label;
  readonly isPlaying: boolean;
  readonly pace: Pace;
  /** Runs scenario commands in order. */
  act(...commands: readonly string[]): void;
  /** Takes the next step, or opens the next lesson at the end of one. */
  forward(): void;
  /** Records the index of the reader's choice, and takes the next step. */
  predict(choice: number): void;
  back(): void;
  goTo(at: number): void;
  returnToScript(): void;
  play(on: boolean): void;
  setPace(pace: Pace): void;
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
function opened({ lesson, text, at }: LinkTarget): Opened {
  const found = LESSONS.find(({ id }) => id === lesson);
  if (lesson !== undefined && found === undefined) throw new Error(`there is no lesson "${lesson}"`);
  if (text?.startsWith('{') === true) {
    const view = new Playback(readRecording(text));
    view.goTo(Number.isFinite(at) ? at : 0);
    return { view, lab: undefined, lesson: undefined };
  }
  const lab = new Laboratory(found?.text ?? text ?? freeText(3));
  const { steps } = lab.script;
  // Run to the end once, so that an invalid command is reported immediately.
  if (text !== undefined) lab.goTo(steps.length);
  const first_prose = steps.findIndex(({ prose }, i) => i > 0 && prose !== '');
  const started = steps.findIndex(({ command }) => command.startsWith('start')) + 1;
  lab.goTo(Number.isFinite(at) ? at : first_prose < 0 ? started : first_prose);
  return { view: lab, lab, lesson: found };
}

/** Holds the page state. The laboratory is mutable, so a counter forces redraws. */
export function useBench(): Bench {
  const [state, setState] = useState(() => opened({ lesson: LESSONS[0]?.id ?? '', at: Infinity }));
  const [error_text, setErrorText] = useState('');
  const [, redraw] = useState(0);
  const [isPlaying, play] = useState(false);
  const [pace, setPace] = useState<Pace>('steady');
  const [answers, setAnswers] = useState<ReadonlyMap<number, number>>(new Map());
  const { view, lab, lesson } = state;

  const attempt = useCallback((what: () => void) => {
    try {
      what();
      setErrorText('');
    } catch (error) {
      play(false);
      setErrorText(error instanceof Error ? error.message : String(error));
    }
    redraw((n) => n + 1);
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
      link: () => addressOf(lab, lesson, view),
    }),
    [view, lab, lesson, attempt],
  );
  const open = useCallback(
    (place: LinkTarget) => {
      play(false);
      setAnswers(new Map());
      attempt(() => setState(opened(place)));
    },
    [attempt],
  );
  useAddress(open, setErrorText, state, isPlaying);
  usePlaying(isPlaying, pace, state, actions.forward, play);
  const nextLesson = lab?.isOver === true ? lessonAfter(lesson) : undefined;
  const forward = (): void => {
    if (nextLesson === undefined || lab?.hasBranched === true) actions.forward();
    else open({ lesson: nextLesson.id, at: Infinity });
  };
  const predict = (choice: number): void => {
    setAnswers(new Map(answers).set(view.at, choice));
    actions.forward();
  };
  const first = lab === undefined ? 0 : (lab.stops[0] ?? 1);
  const label = labelsFor(valuesOf(view));
  const seen = { view, lab, lesson, nextLesson, first, answers, error_text, label, isPlaying, pace };
  return { ...seen, ...actions, forward, predict, open, play, setPace };
}

function lessonAfter(lesson: Lesson | undefined): Lesson | undefined {
  return lesson && LESSONS[LESSONS.indexOf(lesson) + 1];
}

function valuesOf({ agents }: View): string[] {
  const cells = agents.flatMap((agent) => agent.cells);
  return cells.filter(({ kind }) => kind === 'value').map(({ text }) => text);
}

/** Builds the page URL. For a recording it contains only the position, never the content. */
async function addressOf(
  lab: Laboratory | undefined,
  lesson: Lesson | undefined,
  view: View,
): Promise<string> {
  const { at } = view;
  const [page = '', before = ''] = location.href.split('#', 2);
  if (lab === undefined) {
    const key = new URLSearchParams(before).get('open');
    return key === null ? page : `${page}#open=${key}&at=${at}`;
  }
  const is_lesson = lesson !== undefined && !lab.hasBranched;
  return `${page}#${await writeLink(is_lesson ? { lesson: lesson.id, at } : { text: lab.text, at })}`;
}

/** Opens the target in the page URL and keeps the URL current, so that a reload restores the state. */
function useAddress(
  open: (place: LinkTarget) => void,
  showError: (text: string) => void,
  { view, lab, lesson }: Opened,
  is_playing: boolean,
): void {
  const written = useRef('');
  const [is_ready, setReady] = useState(false);
  useEffect(() => {
    const read = (address: string): void => {
      readLink(new URL(address).hash)
        .then((place) => {
          if (place !== undefined) open(place);
        })
        .catch((error: unknown) =>
          showError(`Cannot open this link; it may be incomplete or corrupt. (${String(error)})`),
        )
        .finally(() => setReady(true));
    };
    if (location.href !== written.current) read(location.href);
    // The event is queued, so the effect below may have replaced the new address in `location` by now.
    const follow = ({ newURL }: HashChangeEvent): void => read(newURL);
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, [open, showError]);
  const { at } = view;
  useEffect(() => {
    if (!is_ready || is_playing) return;
    void addressOf(lab, lesson, view).then((address) => {
      if (view.at !== at) return;
      written.current = address;
      history.replaceState(null, '', address);
    });
  }, [is_ready, is_playing, view, lab, lesson, at]);
}

/** Plays until the reader must act or returns to a lesson, a violation occurs, or the cluster becomes idle. */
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
        lab?.isLesson === true || lab?.ahead?.yours === true || (lab?.isQuiet === true && !was_quiet);
      if (!is_done) forward();
      if (is_done || view.violations.length > 0) play(false);
    }, PACES[pace]);
    return () => clearInterval(timer);
  }, [is_playing, pace, view, lab, forward, play]);
}
