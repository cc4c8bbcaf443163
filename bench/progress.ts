import { Presets, SingleBar } from 'cli-progress';

export interface Progress {
  step(text: string): void;
  /** Prints a permanent line. */
  print(text: string): void;
  end(): void;
}

/** Reports progress on standard error: a bar on a terminal, lines otherwise. */
export function startProgress(steps: number): Progress {
  return process.stderr.isTTY ? bar(steps) : lines(steps);
}

function bar(steps: number): Progress {
  const shown = new SingleBar(
    {
      format: '{bar} {value}/{total} {duration_formatted} | {text}',
      clearOnComplete: true,
      hideCursor: true,
    },
    Presets.shades_classic,
  );
  let done = 0;
  shown.start(steps, 0, { text: '' });
  return {
    step: (text) => shown.update(Math.min(done++, steps), { text }),
    print: (text) => {
      shown.stop();
      process.stderr.write(`${text}\n`);
      shown.start(steps, done, { text });
    },
    end: () => shown.stop(),
  };
}

function lines(steps: number): Progress {
  let done = 0;
  const print = (text: string): void => void process.stderr.write(`${text}\n`);
  return { step: (text) => print(`[${++done}/${steps}] ${text}`), print, end: () => undefined };
}

export const SILENT: Progress = { step: () => undefined, print: () => undefined, end: () => undefined };
