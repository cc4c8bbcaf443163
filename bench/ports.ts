/** The benchmarks, the tests and the conformance suite share one allocator, so their ports never collide. */
export { freePorts } from '../tools/conform/harness/ports.js';
