import { contentsOf, entryFormatOf, type Epochs } from '../common/log-entries.js';

/**
 * The number of databases that a new epoch takes over from changesets, so that they need not be sent again.
 */
export function convertedDatabases(epochs: Epochs): number {
  return entryFormatOf(epochs) === 'tree' && contentsOf(epochs) !== 'empty' ? epochs.files : 0;
}
