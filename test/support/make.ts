/** The laboratory's builders for messages and configurations, shared by all tests. */
export * from '../../tools/lab/make.js';
