/** Keeps the whole state of the page in its URL, so that a reload or the browser's history restores it. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { readLink, writeLink, type LinkTarget } from './link.js';

/** Browsers refuse frequent changes of the history, as a held arrow key causes. */
const RETRY_MS = 1_000;

/** Builds the page URL. For a recording it contains only the position, never the content. */
export async function addressOf(place: LinkTarget): Promise<string> {
  const [page = '', before = ''] = location.href.split('#', 2);
  if (place.lesson !== undefined || place.text !== undefined) return `${page}#${await writeLink(place)}`;
  const key = new URLSearchParams(before).get('open');
  return key === null ? page : `${page}#open=${key}&at=${place.at}`;
}

interface AddressOptions {
  /** The displayed state. Undefined leaves the URL unchanged. */
  readonly place: LinkTarget | undefined;
  /** The number of runs that the reader has opened. Each gets an entry in the browser's history. */
  readonly visit: number;
  readonly onLink: (place: LinkTarget) => void;
  readonly onError: (text: string) => void;
}

export function useAddress({ place, visit, onLink, onError }: AddressOptions): void {
  const [is_ready, setReady] = useState(false);
  useEffect(() => {
    const read = (address: string): void => {
      readLink(new URL(address).hash)
        .then((linked) => {
          if (linked !== undefined) onLink(linked);
        })
        .catch((error: unknown) =>
          onError(`Cannot open this link; it may be incomplete or corrupt. (${String(error)})`),
        )
        .finally(() => setReady(true));
    };
    read(location.href);
    // The event is queued, so the effect below may have replaced the new address in `location` by now.
    const follow = ({ newURL }: HashChangeEvent): void => read(newURL);
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, [onLink, onError]);

  const stored_visit = useRef(visit);
  useEffect(() => {
    if (!is_ready || place === undefined) return undefined;
    let is_current = true;
    const store = (address: string): void => {
      if (!is_current) return;
      if (tryToStore(address, stored_visit.current !== visit)) stored_visit.current = visit;
      else setTimeout(() => store(address), RETRY_MS);
    };
    void addressOf(place).then(store);
    return () => {
      is_current = false;
    };
  }, [is_ready, visit, JSON.stringify(place)]);
}

/** Returns false if the browser has refused the change, which some do silently and others by throwing. */
function tryToStore(address: string, is_new_entry: boolean): boolean {
  if (location.href === address) return true;
  try {
    if (is_new_entry) history.pushState(null, '', address);
    else history.replaceState(null, '', address);
  } catch {
    return false;
  }
  return location.href === address;
}
