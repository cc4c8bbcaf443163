import type { JSX } from 'preact';
import { useCallback, useContext, useEffect, useState } from 'preact/hooks';
import { latencyText } from '../../core/types/duration.js';
import type { ClusterView } from '../../server/monitoring/cluster-view.js';
import { useAgo, ViewAge } from './age.js';
import { fetchCluster, type ClusterResponse } from './api.js';
import { Command } from './command.js';
import { Members } from './members.js';
import { Plot } from './plot.js';
import { Program } from './program.js';
import { SignIn } from './sign-in.js';
import { ago, number } from './format.js';
import { notesOnFiles, overviewOf } from './overview.js';
import { UseTls } from './use-tls.js';
import { causesAmong, verdictOf } from './verdict.js';

const REFRESH_MS = 1_000;

/** Polls the node while the page is visible. */
function useCluster(): {
  answer: ClusterResponse | undefined;
  latest: ClusterView | undefined;
  /** The time from the arrival of `latest` to the last attempt to update it. */
  age_ms: number;
  is_paused: boolean;
  refresh: () => void;
} {
  const [answer, setAnswer] = useState<ClusterResponse>();
  const [latest, setLatest] = useState<{ view: ClusterView; at_ms: number }>();
  // The wall clock includes the time in which the machine was suspended.
  const [now_ms, setNow] = useState(0);
  const [is_paused, setPaused] = useState(false);
  const refresh = useCallback(() => {
    setNow(Date.now());
    void fetchCluster().then((response) => {
      const at_ms = Date.now();
      setNow(at_ms);
      setAnswer(response);
      setPaused(document.hidden);
      if (response.ok) setLatest({ view: response.view, at_ms });
    });
  }, []);
  useEffect(() => {
    const is_refused = answer?.ok === false && answer.needs !== undefined;
    if (answer === undefined) refresh();
    if (is_refused) return undefined;
    const poll = (): void => {
      if (document.hidden) setPaused(true);
      else refresh();
    };
    const timer = setTimeout(poll, REFRESH_MS);
    document.addEventListener('visibilitychange', poll);
    return () => {
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', poll);
    };
  }, [answer, refresh]);
  return { answer, latest: latest?.view, age_ms: now_ms - (latest?.at_ms ?? now_ms), is_paused, refresh };
}

function summary(view: ClusterView): string {
  const { alarms, calls } = view;
  const later = [alarms, calls].map((text) => (text === '' ? '' : ` ${text}.`)).join('');
  return `${verdictOf(view).summary}${later}`;
}

function Overview({ view }: { view: ClusterView }): JSX.Element {
  return (
    <section class="overview" aria-label="Overview">
      {overviewOf(view, useContext(ViewAge)).map(({ question, severity, answer, detail }) => (
        <div key={question} data-severity={severity}>
          <h2>{question}</h2>
          <p class="answer">{answer}</p>
          <p>{detail}</p>
        </div>
      ))}
    </section>
  );
}

function States({ view: { audit } }: { view: ClusterView }): JSX.Element | null {
  if (audit === undefined) return null;
  return (
    <p class="states">
      <span class="quiet">Application states:</span> {audit.text}
    </p>
  );
}

/** Shows the findings that do not change the verdict. */
function Notes({ view: { kept, placement, audit } }: { view: ClusterView }): JSX.Element | null {
  const notes = kept ? [...notesOnFiles(kept), ...(kept.costly ?? [])] : [...(audit?.notes ?? [])];
  if (placement !== undefined) notes.push(placement);
  if (notes.length === 0) return null;
  return (
    <section aria-labelledby="notes">
      <h2 id="notes">Notes</h2>
      <ul class="troubles notes">
        {notes.map((note) => (
          <li key={note}>{note}</li>
        ))}
      </ul>
    </section>
  );
}

function Problems({ view }: { view: ClusterView }): JSX.Element | null {
  if (view.troubles.length === 0) return null;
  return (
    <section aria-labelledby="troubles">
      <h2 id="troubles">Problems</h2>
      <ul class="troubles">
        {causesAmong(view.troubles).map(({ text, advice, command }) => (
          <li key={text}>
            <p>
              <b>{text}</b> {advice}
            </p>
            {command !== undefined && <Command text={command} />}
            {command?.endsWith(' --as FILE') === true && (
              <p class="quiet">FILE is a client file with the role “operate”.</p>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}

/** Shows the progress of an application upgrade, which is not listed as a problem. */
function Versions({ view }: { view: ClusterView }): JSX.Element | null {
  if (view.versions.length === 0) return null;
  return (
    <section aria-labelledby="versions">
      <h2 id="versions">Application versions</h2>
      <pre class="versions">{view.versions.join('\n')}</pre>
    </section>
  );
}

function Plots({ view }: { view: ClusterView }): JSX.Element {
  const [cursor, setCursor] = useState<number>();
  const marks = view.events
    .filter(({ kind }) => kind === (view.kept ? 'program-runs' : 'took-over'))
    .map(({ ago_ms }) => Math.round(ago_ms / 1000))
    .filter((ago_s) => ago_s < view.plots.answers.length);
  const shared = { marks, cursor, onCursor: setCursor };
  const { answers, median_ms, p99_ms } = view.client_plots ?? view.plots;
  return (
    <section class="plots" aria-label="Recent throughput and latency">
      <Plot
        title={view.kept ? 'Client requests' : 'Responses'}
        lines={[{ name: 'per second', values: answers, style: 'strong' }]}
        format={number}
        scale="linear"
        {...shared}
      />
      <Plot
        title={view.kept ? 'Delay added by replication' : 'Latency'}
        lines={[
          { name: 'p50', values: median_ms, style: 'plain' },
          { name: 'p99', values: p99_ms, style: 'faint' },
        ]}
        format={latencyText}
        scale="powers"
        {...shared}
      />
    </section>
  );
}

function Backup({ view }: { view: ClusterView }): JSX.Element | null {
  if (view.backup === undefined) return null;
  return (
    <section aria-labelledby="backup">
      <h2 id="backup">Backup</h2>
      <p class="backup">{view.backup}</p>
    </section>
  );
}

function Events({ view }: { view: ClusterView }): JSX.Element {
  const ago = useAgo();
  return (
    <section aria-labelledby="events">
      <h2 id="events">Events</h2>
      <ol class="events">
        {view.events.map(({ ago_ms, text, kind }, i) => (
          <li key={`${text}${i}`} class={kind}>
            <span class="quiet">{ago(ago_ms)}</span> <span>{text}</span>
          </li>
        ))}
      </ol>
    </section>
  );
}

function Details({ view }: { view: ClusterView }): JSX.Element {
  return (
    <div class={useContext(ViewAge) > 0 ? 'view stale' : 'view'}>
      <Overview view={view} />
      <States view={view} />
      <Problems view={view} />
      <Notes view={view} />
      <Versions view={view} />
      {view.kept && <Program kept={view.kept} />}
      <Members view={view} />
      <Plots view={view} />
      <Backup view={view} />
      <Events view={view} />
    </div>
  );
}

function StaleNotice({ age_ms, has_failed }: { age_ms: number; has_failed: boolean }): JSX.Element {
  return (
    <p>
      Showing the state from {ago(age_ms)}.
      {has_failed && ' Open the --http address of another node for current data.'}
    </p>
  );
}

export function Live(): JSX.Element {
  const { answer, latest, age_ms, is_paused, refresh } = useCluster();
  const problem = answer?.ok === false ? answer : undefined;
  const is_stale = problem !== undefined || is_paused;
  const stale_ms = is_stale ? Math.max(age_ms, REFRESH_MS) : 0;
  const verdict = latest && !is_stale ? verdictOf(latest) : undefined;
  const title = problem?.error ?? verdict?.headline ?? 'Loading';
  useEffect(() => {
    // The title of a hidden tab stays visible, but the verdict is no longer updated.
    document.title = is_paused ? 'paxosd' : `${title} · paxosd`;
  }, [title, is_paused]);
  if (problem?.needs !== undefined) {
    return problem.needs === 'tls' ? <UseTls /> : <SignIn error={problem.error} onToken={refresh} />;
  }
  return (
    <>
      <header class={problem ? 'bad' : verdict?.severity}>
        <div role="status">
          <h1>{title}</h1>
        </div>
        {latest &&
          (is_stale ? (
            <StaleNotice age_ms={stale_ms} has_failed={problem !== undefined} />
          ) : (
            <p>{summary(latest)}</p>
          ))}
      </header>
      {latest && (
        <ViewAge.Provider value={stale_ms}>
          <Details view={latest} />
        </ViewAge.Provider>
      )}
    </>
  );
}
