import { readWholeText } from '../../common/file-io.js';
import type { Recording } from '../../recording/recording.js';
import { readRecording } from '../../recording/text.js';
import { CommandFailure } from '../terminal/failure.js';

/** Reads and parses a recording. Throws a CommandFailure that names the file. */
export async function openRecording(path: string): Promise<{ recording: Recording; text: string }> {
  try {
    const text = await readWholeText(path);
    return { recording: readRecording(text), text };
  } catch (error) {
    throw new CommandFailure(`${path}: ${(error as Error).message}`);
  }
}

/** Summarizes a recording: steps, nodes and duration. */
export function extentOf({ nodes, steps }: Recording): string {
  const first = steps[0];
  const last = steps.at(-1);
  const seconds = first === undefined || last === undefined ? 0 : (last.at_ms - first.at_ms) / 1000;
  const subject = nodes.length === 1 ? `node ${nodes[0]?.address ?? ''}` : `${nodes.length} nodes`;
  const time = seconds < 10 ? seconds.toFixed(1) : Math.round(seconds).toLocaleString('en');
  return `${steps.length.toLocaleString('en')} steps of ${subject}, ${time} s`;
}
