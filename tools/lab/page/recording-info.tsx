import type { JSX } from 'preact';
import { Playback } from '../playback.js';
import type { Bench } from './bench.js';

/** Shows a recording's origin and its nodes. */
export function RecordingInfo({ bench }: { readonly bench: Bench }): JSX.Element | null {
  const { view } = bench;
  if (!(view instanceof Playback)) return null;
  const { release, made, why, is_redacted, nodes } = view.recording;
  return (
    <section class="lesson-text" aria-label="Description">
      <h2>A recording</h2>
      <p>
        {why.charAt(0).toUpperCase() + why.slice(1)}. Recorded by release {release} on{' '}
        <time dateTime={made}>{made.replace('T', ', ').replace(/\..*/, '')} UTC</time>.
        {is_redacted && ' User values are redacted.'}
      </p>
      <p>
        The recorded events of {nodes.length === 1 ? 'this node' : 'these nodes'} are replayed through the
        protocol core:
      </p>
      <ul>
        {[...view.addresses].map(([self, address]) => (
          <li key={self}>
            node {view.names.of(self)}: {address}
          </li>
        ))}
      </ul>
      <p>Step through it with Next and Back, or drag the slider.</p>
    </section>
  );
}
