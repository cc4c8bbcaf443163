/**
 * The exit code with which an application reports that its stored state is damaged (spec.md, "Damaged
 * state"). It is Linux's EUCLEAN, which file systems return for corruption.
 */
export const STATE_DAMAGED_EXIT_CODE = 117;
