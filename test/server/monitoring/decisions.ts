/** The functions that decide on conditions. `conditions.test.ts` builds copies of them with other texts. */
export { progressCondition, summaryOfProcess } from '../../../src/app/runtime/app-summary.js';
export { blocking } from '../../../src/cluster/conditions/condition.js';
export { readCondition, ineligibleFields } from '../../../src/cluster/conditions/peer-condition.js';
export { Handover } from '../../../src/cluster/members/handover.js';
export { memberList } from '../../../src/cluster/members/member-list.js';
export { ReadmissionDelay } from '../../../src/cluster/tiebreaker/timing.js';
export { conditionsOf, publicText, whyNotReady } from '../../../src/server/monitoring/conditions.js';
export { problemsOf } from '../../../src/server/monitoring/problems.js';
export { readReport } from '../../../src/server/monitoring/self-report.js';
