import type { JSX } from 'preact';

/** Prevents a line break in names such as "node 1". */
export function withNumbersAttached(text: string): string {
  return text.replaceAll(/\b(node|round|entry|lesson) (?=\d)/gi, '$1\u00a0');
}

/** Converts ASCII quotes to typographic ones. */
function typeset(text: string): string {
  return withNumbersAttached(text)
    .replaceAll(/"([^"]*)"/g, '“$1”')
    .replaceAll("'", '’');
}

/** Renders the bold text and the code in a paragraph of Markdown. Links are reduced to their text. */
export function RichText({ text }: { readonly text: string }): JSX.Element {
  const parts = text.replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1').split(/(\*\*[^*]+\*\*|`[^`]+`)/);
  return (
    <>
      {parts.map((part, i) => {
        if (i % 2 === 0) return typeset(part);
        return part.startsWith('`') ? (
          <code key={i}>{part.slice(1, -1)}</code>
        ) : (
          <b key={i}>{typeset(part.slice(2, -2))}</b>
        );
      })}
    </>
  );
}
