/**
 * The connection option for a service whose name has several addresses: the time for one address before the
 * next is tried. The default of Node.js, 250 ms, abandons every attempt to reach a distant service. This one
 * also covers a lost SYN.
 */
export const ADDRESS_TIMEOUT = { autoSelectFamilyAttemptTimeout: 3_000 } as const;
