/** Shared code of the faulty test programs. Their arguments name the mutants to enable. */
const enabled = new Set(process.argv.slice(2).filter((word) => !word.startsWith('-')));

export function isMutant(mutant: string): boolean {
  return enabled.has(mutant);
}

export interface Line {
  readonly type?: number;
  readonly request?: {
    readonly id?: number;
    readonly no?: number;
    readonly entry?: number;
    readonly noset?: boolean;
  };
  readonly entry?: number;
  readonly value?: string;
  readonly read?: boolean;
  readonly later?: boolean;
  readonly time_ms?: number;
  readonly save?: string;
  readonly load?: string;
  readonly leaderaddress?: string;
  readonly leaderport?: string;
}

/** The exit code for an incomplete message, to distinguish it from other failures. */
const UNREADABLE = 3;

function parseOrExit(chunk: Buffer): Line {
  try {
    return JSON.parse(chunk.toString()) as Line;
  } catch {
    return process.exit(UNREADABLE);
  }
}

/** Splits the stream into messages. The mutant treats each chunk as one message. */
export function messageReader(take: (message: Line) => void): (chunk: Buffer) => void {
  let rest = Buffer.alloc(0);
  return (chunk) => {
    if (isMutant('chunk-is-message')) return take(parseOrExit(chunk));
    rest = Buffer.concat([rest, chunk]);
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
      const text = rest.subarray(0, end).toString();
      rest = rest.subarray(end + 1);
      if (text.trim() !== '') take(JSON.parse(text) as Line);
    }
  };
}
