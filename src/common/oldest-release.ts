/** The oldest release that can run in one cluster with this one (docs/reference/support.md, "Upgrades"). */
export const OLDEST_RELEASE = '1.1.0';

/** The remedy for a member that `isTooOld`. */
export const UPGRADE_PROCEDURE: string =
  `Upgrade all members to ${OLDEST_RELEASE} first, or stop all of them, upgrade them and start them. ` +
  'Before either, read "Upgrading from 1.0.0 or earlier" in docs/appendix/upgrade-notes.md';

export function isTooOld(release: string): boolean {
  return release.localeCompare(OLDEST_RELEASE, 'en', { numeric: true }) < 0;
}
