import type { JSX, RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Offers the part of the text that lies behind the controls, as the last choices of a prediction may on a phone. */
export function ScrollCue({ story }: { readonly story: RefObject<HTMLElement | null> }): JSX.Element {
  const anchor = useRef<HTMLDivElement>(null);
  const [hidden_px, setHidden] = useState(0);
  useLayoutEffect(() => {
    const measure = (): void => {
      const end = story.current?.querySelector('.lesson-text')?.getBoundingClientRect().bottom ?? 0;
      setHidden(Math.max(0, Math.floor(end - (anchor.current?.getBoundingClientRect().top ?? end))));
    };
    // A new step scrolls to its top after this effect, which causes a scroll event.
    measure();
    addEventListener('scroll', measure, { capture: true });
    addEventListener('resize', measure);
    return () => {
      removeEventListener('scroll', measure, { capture: true });
      removeEventListener('resize', measure);
    };
  });
  // Depending on the layout, either the text or the window scrolls.
  const reveal = (): void => {
    for (const scrolling of [story.current, window]) scrolling?.scrollBy({ top: hidden_px + 1 });
  };
  return (
    <div ref={anchor} class="scroll-cue">
      {hidden_px > 0 && (
        <button type="button" onClick={reveal}>
          ▼ More
        </button>
      )}
    </div>
  );
}
