/** A browser drops the keyboard focus when its element is removed or disabled, as many steps do. */
import { useLayoutEffect, useRef } from 'preact/hooks';

/** The controls that continue the run, in order of preference. */
const NEXT_CONTROLS = [
  '.client.wanted button, .packet.wanted, .node.wanted > button',
  '.prediction button',
  '.controls .next',
] as const;

function isUsable(element: Element | null): element is HTMLElement {
  return element instanceof HTMLElement && element.isConnected && !element.matches(':disabled');
}

/** Returns a lost focus to `before`, or else to the control that continues the run. */
export function restoreFocus(before: Element | null): void {
  const { activeElement: current } = document;
  if (current !== document.body && isUsable(current)) return;
  const candidates = [before, ...NEXT_CONTROLS.map((selector) => document.querySelector(selector))];
  candidates
    .filter((one) => one !== document.body)
    .find(isUsable)
    ?.focus({ preventScroll: true });
}

/** Restores the focus after each render that has removed or disabled its element. */
export function useFocusRecovery(): void {
  const before = useRef<Element | null>(null);
  // This runs before the page is updated. A menu restores the focus itself.
  before.current = document.activeElement?.closest('.menu') === null ? document.activeElement : null;
  useLayoutEffect(() => {
    if (before.current !== null && !isUsable(before.current)) restoreFocus(null);
  });
}
