/** The parts of the conformance suite that `cli.ts` loads when its command runs. */
export { agentSuite } from './agents/suite.js';
export { appSuite } from './apps/suite.js';
export { clientSuite } from './clients/suite.js';
export { citation } from './common/clauses.js';
export { endAll, isOnPath } from './harness/subject.js';
export { findingText, hasPassed, summaryText } from './report.js';
export { chosen, run } from './run.js';
