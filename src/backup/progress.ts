export type OnProgress = (done: number, total: number) => void;

/** Receives the progress of a command's consecutive steps. */
export interface ProgressSink {
  /** `what` describes a step, such as "copying the snapshot". The default unit is bytes. */
  of(what: string, unit?: 'bytes' | 'entries'): OnProgress;
}

export const NO_PROGRESS: ProgressSink = { of: () => () => undefined };
