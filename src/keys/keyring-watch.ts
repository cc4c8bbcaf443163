import { watchFiles, type FileWatchOptions } from './file-watch.js';
import { readKeyText } from './key-file.js';
import { KeyFileError, parseKeyring, type Keyring } from './keyring.js';

export interface KeyringWatchOptions extends Pick<FileWatchOptions, 'every' | 'onRefused'> {
  readonly onTaken: (keyring: Keyring) => void;
}

/** A keyring that is reloaded when its file changes. */
export interface KeyringWatch {
  /** The keyring currently in effect. */
  readonly keyring: Keyring;
  readonly end: () => void;
}

/**
 * Loads a key file and reloads it when it changes. Rejects with a KeyFileError if the initial file is
 * invalid. Later errors are reported, and the last valid content stays in effect.
 */
export async function watchKeyring(path: string, options: KeyringWatchOptions): Promise<KeyringWatch> {
  const { onTaken, ...watching } = options;
  const text = await readKeyText(path);
  let keyring = parseKeyring(text, path);
  const take = (changed: string): void => {
    const next = parseKeyring(changed, path);
    const [newest] = keyring.keys;
    // Peers authenticate this node with that key and may not have another one yet.
    if (!next.keys.some(({ name }) => name === newest.name)) {
      throw new KeyFileError(
        `${path} does not contain the active key ${newest.name}, which stays in use. If the file is correct, restart the node`,
      );
    }
    keyring = next;
    onTaken(next);
  };
  const end = watchFiles({ ...watching, text, read: () => readKeyText(path), take });
  return {
    get keyring() {
      return keyring;
    },
    end,
  };
}
