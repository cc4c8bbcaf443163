import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { labelsFor, type Label } from '../../lab/labels.js';
import { Laboratory } from '../../lab/laboratory.js';
import { Playback } from '../../lab/playback.js';
import type { View } from '../../lab/view.js';
import { readRecording } from '../../recording/text.js';
import { LESSONS, type Lesson } from './lessons/index.js';
import { readLink, writeLink, type LinkTarget } from './link.js';

/** How long one looks at each step while it goes on by itself. */
export const PACES = { slow: 2_400, steady: 1_200, quick: 400 } as const;
export type Pace = keyof typeof PACES;

/** Everything that can be done in the laboratory. Whatever changes, all of the page is drawn anew. */
export interface Bench {
  /** What is to be seen: the laboratory, or a recording, in which nothing can be done but look. */
  readonly view: View;
  readonly lab: Laboratory | undefined;
  /** The lesson that is open, and whether it still is one's way. */
  readonly lesson: Lesson | undefined;
  /** The lesson behind this one, once this one is over. */
  readonly nextLesson: Lesson | undefined;
  /** What went wrong with what was asked for last. */
  readonly complaint: string;
  /** What a value is called where there is little room. */
  readonly label: Label;
  readonly isPlaying: boolean;
  readonly pace: Pace;
  /** Carries out these commands, one after the other. */
  act(...commands: readonly string[]): void;
  /** Takes the next step; at the end of a lesson that is the next one. */
  forward(): void;
  back(): void;
  goTo(at: number): void;
  comeBack(): void;
  play(on: boolean): void;
  setPace(pace: Pace): void;
  open(place: LinkTarget): void;
  /** The address of this page as it stands. */
  link(): Promise<string>;
}

/** A bench on which something can be done. */
export type Workbench = Bench & { readonly lab: Laboratory };

export function isWorkbench(bench: Bench): bench is Workbench {
  return bench.lab !== undefined;
}

/** A cluster on which nothing is planned. */
export function freeText(agents: number): string {
  return `> cluster ${agents}\n> start all\n`;
}

interface Opened {
  readonly view: View;
  readonly lab: Laboratory | undefined;
  readonly lesson: Lesson | undefined;
}

/** What was opened, up to where it is told to be; without that, behind what only prepares the story. */
function opened({ lesson, text, at }: LinkTarget): Opened {
  const found = LESSONS.find(({ id }) => id === lesson);
  if (lesson !== undefined && found === undefined) throw new Error(`there is no lesson "${lesson}"`);
  if (text?.startsWith('{') === true) {
    const view = new Playback(readRecording(text));
    view.goTo(Number.isFinite(at) ? at : 0);
    return { view, lab: undefined, lesson: undefined };
  }
  const lab = new Laboratory(found?.text ?? text ?? freeText(3));
  const { steps } = lab.story;
  // What makes no sense somewhere is refused now, and not when the reader gets there.
  if (text !== undefined) lab.goTo(steps.length);
  const told = steps.findIndex(({ prose }, i) => i > 0 && prose !== '');
  const started = steps.findIndex(({ command }) => command.startsWith('start')) + 1;
  lab.goTo(Number.isFinite(at) ? at : told < 0 ? started : told);
  return { view: lab, lab, lesson: found };
}

/** The state of the page: the laboratory itself, and how often anything has changed. */
export function useBench(): Bench {
  const [state, setState] = useState(() => opened({ lesson: LESSONS[0]?.id ?? '', at: Infinity }));
  const [complaint, setComplaint] = useState('');
  const [, redraw] = useState(0);
  const [isPlaying, play] = useState(false);
  const [pace, setPace] = useState<Pace>('steady');
  const { view, lab, lesson } = state;

  const attempt = useCallback((what: () => void) => {
    try {
      what();
      setComplaint('');
    } catch (error) {
      play(false);
      setComplaint(error instanceof Error ? error.message : String(error));
    }
    redraw((n) => n + 1);
  }, []);

  const deeds = useMemo(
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
      comeBack: () => attempt(() => lab?.comeBack()),
      link: () => addressOf(lab, lesson, view),
    }),
    [view, lab, lesson, attempt],
  );
  const open = useCallback(
    (place: LinkTarget) => {
      play(false);
      attempt(() => setState(opened(place)));
    },
    [attempt],
  );
  useAddress(open, setComplaint, state, isPlaying);
  usePlaying(isPlaying, pace, state, deeds.forward, play);
  const nextLesson = lab?.isOver === true ? lessonBehind(lesson) : undefined;
  const forward = (): void => {
    if (nextLesson === undefined || lab?.isAstray === true) deeds.forward();
    else open({ lesson: nextLesson.id, at: Infinity });
  };
  const label = labelsFor(valuesOf(view));
  const seen = { view, lab, lesson, nextLesson, complaint, label, isPlaying, pace };
  return { ...seen, ...deeds, forward, open, play, setPace };
}

function lessonBehind(lesson: Lesson | undefined): Lesson | undefined {
  return lesson && LESSONS[LESSONS.indexOf(lesson) + 1];
}

function valuesOf({ agents }: View): string[] {
  const cells = agents.flatMap((agent) => agent.cells);
  return cells.filter(({ kind }) => kind === 'value').map(({ text }) => text);
}

/** A recording stays where it is: only its place in it is noted. */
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
  const isLesson = lesson !== undefined && !lab.isAstray;
  return `${page}#${await writeLink(isLesson ? { lesson: lesson.id, at } : { text: lab.text, at })}`;
}

/** Opens what the page's address names, and keeps it up to date: so a page that is loaded again is where it was. */
function useAddress(
  open: (place: LinkTarget) => void,
  complain: (text: string) => void,
  { view, lab, lesson }: Opened,
  isPlaying: boolean,
): void {
  const written = useRef('');
  const [isReady, setReady] = useState(false);
  useEffect(() => {
    const read = (): void => {
      if (location.href === written.current) return;
      readLink(location.hash)
        .then((place) => {
          if (place !== undefined) open(place);
        })
        .catch((error: unknown) => complain(`This link can’t be read; ask for a new one. (${String(error)})`))
        .finally(() => setReady(true));
    };
    read();
    addEventListener('hashchange', read);
    return () => removeEventListener('hashchange', read);
  }, [open, complain]);
  const { at } = view;
  useEffect(() => {
    if (!isReady || isPlaying) return;
    void addressOf(lab, lesson, view).then((address) => {
      if (view.at !== at) return;
      written.current = address;
      history.replaceState(null, '', address);
    });
  }, [isReady, isPlaying, view, lab, lesson, at]);
}

/** Goes on by itself, until the reader is asked for something, something breaks, or nothing is left to be done. */
function usePlaying(
  isPlaying: boolean,
  pace: Pace,
  { view, lab, lesson }: Opened,
  forward: () => void,
  play: (on: boolean) => void,
): void {
  useEffect(() => {
    if (!isPlaying) return;
    // Who has it play when all is quiet wants to see just that.
    const wasQuiet = lab?.isQuiet === true;
    const wasOver = lab?.isOver === true;
    const timer = setInterval(() => {
      const isEnd = lesson !== undefined && lab?.isOver === true && !wasOver;
      const isDone = isEnd || lab?.ahead?.yours === true || (lab?.isQuiet === true && !wasQuiet);
      if (!isDone) forward();
      if (isDone || view.justBroken.length > 0) play(false);
    }, PACES[pace]);
    return () => clearInterval(timer);
  }, [isPlaying, pace, view, lab, lesson, forward, play]);
}
