/** Loopback helpers shared with the benchmarks. */
export { LOOPBACK } from '../../bench/paths.js';
export { freePorts } from '../../bench/ports.js';
