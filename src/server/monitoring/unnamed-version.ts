import { namesOwnVersion } from '../../app/upgrade/first-version.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import type { Problem } from './problem.js';

/** A leader of an earlier release serves clients without naming a version, if the members run different ones. */
export function unnamedVersion({ deciding, leader, members }: MemberList): Problem[] {
  const present = members.filter(({ presence }) => presence === 'here');
  const versions = new Set(present.flatMap(({ version }) => version ?? []));
  const release = present.find(({ id }) => id === leader)?.release;
  if (deciding !== null || versions.size < 2 || release === undefined || namesOwnVersion(release ?? '')) {
    return [];
  }
  return [
    {
      text:
        'The members run different versions of the application, and the log names none of them, ' +
        'so their states can diverge unnoticed.',
      advice:
        'Do not change the application yet. Finish the upgrade of paxosd, starting with the members whose ' +
        'data is correct. The first leader of the new release makes its state that of all members.',
    },
  ];
}
