import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Excerpt } from '../excerpts.js';
import { Dialog } from './dialog.js';
import { RichText } from './rich-text.js';

/** The targets of the lessons' links, which scripts/make-pages.js defines. */
declare const EXCERPTS: Readonly<Record<string, Excerpt>>;

const TARGETS: ReadonlyMap<string, Excerpt> = new Map(Object.entries(EXCERPTS));

const isPage = ({ file }: Excerpt): boolean => file.endsWith('.md');

/** Links to the manual and the source. They open in a dialog, because the page contacts no server. */
export function References({ links }: { readonly links: readonly string[] }): JSX.Element {
  const [shown, show] = useState<Excerpt>();
  const excerpts = links.flatMap((link) => TARGETS.get(link) ?? []);
  return (
    <div class="references">
      {excerpts.map((excerpt) => (
        <button
          key={excerpt.title}
          type="button"
          class="link"
          aria-haspopup="dialog"
          onClick={() => show(excerpt)}
        >
          {isPage(excerpt) ? `Read more in ${excerpt.file}` : `Source: ${excerpt.title}()`}
        </button>
      ))}
      {shown !== undefined && (
        <Dialog title={shown.title} onClose={() => show(undefined)}>
          <p>
            From <code>{shown.file}</code>:
          </p>
          {isPage(shown) ? <Section text={shown.text} /> : <pre>{shown.text}</pre>}
        </Dialog>
      )}
    </div>
  );
}

/** Renders the paragraphs and transcripts of a section, without its list of links. */
function Section({ text }: { readonly text: string }): JSX.Element {
  const blocks = text.split('\n\n').filter((block) => !block.startsWith('- '));
  return (
    <>
      {blocks.map((block) =>
        block.startsWith('```') ? (
          <pre key={block}>{block.split('\n').slice(1, -1).join('\n')}</pre>
        ) : (
          <p key={block}>
            <RichText text={block} />
          </p>
        ),
      )}
    </>
  );
}
