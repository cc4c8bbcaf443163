/** A problem, its remedy and an optional command for the operator. */
export interface Problem {
  /** The label in `paxosd_problems`, which `problemsOf` adds. */
  readonly code?: string;
  readonly text: string;
  readonly advice: string;
  readonly command?: string;
  /** The code of another listed problem with the same cause. The page and `paxosd status` show only that one. */
  readonly explained_by?: string;
}
