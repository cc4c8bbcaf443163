/**
 * The description of a real program for runner.ts. Its module is also loaded by client.ts, so it must export
 * the description as its default, and must not import Mocha.
 */

export interface RealProgram<Session = unknown> {
  /** The directory of $PROGRAM_SOURCES with its Git repository, if no package registry has the program. */
  readonly repository?: string;
  /** The part of prepare.sh that the installed files are laid over. Their /bin, /lib and /sbin belong below /usr. */
  readonly base?: 'minimal' | 'python' | 'musl';
  /** Installs the program in the current directory, once, with the functions of prepare.sh. The result is the image "installed". */
  readonly install: string;
  /** The build context. Its `Containerfile` starts with `FROM installed`. Files that start with "#!" are executable. */
  readonly files: Readonly<Record<string, string>>;

  readonly data: string;
  readonly port: number;
  readonly health_url: string;
  /** The variables of the container, with and without paxosd. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Further settings of the Compose service. */
  readonly service?: { readonly environment?: object; readonly [setting: string]: unknown };
  /** Whether the program responds before it saves. A kill may then lose its last writes, but a switchover must not. */
  readonly saves_late?: boolean;

  /** Scripts for the first host, before the original container "notes" starts, and once it serves. */
  readonly before_start?: string;
  readonly after_start?: string;

  /** Prepares the original container, as by creating an account. The result must survive JSON. */
  begin(url: string): Promise<Session>;
  /** Stores `text`, and rejects unless the program acknowledges that. */
  write(url: string, text: string, session: Session): Promise<unknown>;
  /** Resolves to all stored texts. */
  list(url: string, session: Session): Promise<readonly string[]>;
}

export const PASSWORD = 'made-up-password-1';

/** Longer than a failover. */
const REQUEST_TIMEOUT_MS = 60_000;

export interface Request {
  /** POST if there is a body, and otherwise GET. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly json?: unknown;
  readonly form?: Readonly<Record<string, string>>;
}

/** Sends a request, which must succeed, and resolves to its JSON response, if it has one. */
export async function request<T>(url: string, { method, headers, json, form }: Request = {}): Promise<T> {
  const body = json === undefined ? form && new URLSearchParams(form) : JSON.stringify(json);
  const response = await fetch(url, {
    method: method ?? (body === undefined ? 'GET' : 'POST'),
    headers: { ...(json === undefined ? {} : { 'content-type': 'application/json' }), ...headers },
    body: body ?? null,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} responded with ${response.status}: ${text}`);
  return (text === '' ? undefined : JSON.parse(text)) as T;
}

/** An `install` script that unpacks a revision of `repository` in the directory "source". */
export function unpackSource(repository: string, revision: string): string {
  return `mkdir source
    git -C "$PROGRAM_SOURCES/${repository}" archive ${revision} | tar --extract --directory source`;
}
