/** Tests of all rooms write messages and configurations down as the laboratory does. */
export * from '../../tools/lab/make.js';
