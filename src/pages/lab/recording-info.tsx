import type { JSX } from 'preact';
import { Playback } from '../../lab/playback.js';
import type { Bench } from './bench.js';

/** Shows a recording's origin and its nodes. */
export function RecordingInfo({ bench }: { readonly bench: Bench }): JSX.Element | null {
  const { view } = bench;
  if (!(view instanceof Playback)) return null;
  const { release, made, why, is_veiled, nodes } = view.recording;
  return (
    <section class="tale" aria-label="What this is about">
      <h2>A recording</h2>
      <p>
        {why.charAt(0).toUpperCase() + why.slice(1)}. Made by release {release} on{' '}
        <time dateTime={made}>{made.replace('T', ', ').replace(/\..*/, '')} UTC</time>.
        {is_veiled && ' Users’ values were left out.'}
      </p>
      <p>
        All that went into the core of {nodes.length === 1 ? 'this node' : 'these nodes'} goes into it again
        here:
      </p>
      <ul>
        {[...view.addresses].map(([self, address]) => (
          <li key={self}>
            node {view.names.of(self)}: {address}
          </li>
        ))}
      </ul>
      <p>Go through it with Next and Back, or pull the slider.</p>
    </section>
  );
}
