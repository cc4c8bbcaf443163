import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

/** Shows a shell command, with a copy button if the clipboard is available. */
export function Command({ text }: { text: string }): JSX.Element {
  const [is_copied, setCopied] = useState(false);
  const copy = (): void => {
    void navigator.clipboard.writeText(text).then(() => setCopied(true));
  };
  return (
    <div class="command">
      <code>{text}</code>
      {/* The clipboard API requires HTTPS or localhost. */}
      {window.isSecureContext && (
        <button type="button" onClick={copy} aria-label={`Copy: ${text}`}>
          {is_copied ? 'copied' : 'copy'}
        </button>
      )}
    </div>
  );
}
