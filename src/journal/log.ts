/** The journal's logger. Codes are stable; texts may change. */
export type Log = (
  level: 'debug' | 'info' | 'warn' | 'error',
  code: string,
  text: string,
  details?: Record<string, string | number | boolean>,
) => void;
