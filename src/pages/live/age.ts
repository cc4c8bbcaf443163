import { createContext, type Context } from 'preact';
import { useContext } from 'preact/hooks';
import { ago } from './format.js';

/** The time in milliseconds since the displayed view arrived, or 0 while it is current. */
export const ViewAge: Context<number> = createContext(0);

/** Returns a function that formats a time before the view as a time before the present. */
export function useAgo(): (ms: number) => string {
  const age_ms = useContext(ViewAge);
  return (ms) => ago(ms + age_ms);
}
