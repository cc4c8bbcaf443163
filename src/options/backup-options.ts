export interface BackupOptions {
  /** The canonical URL of the store. */
  readonly url: string;
  /** Interval between uploads. Default: 1 s with one voter, otherwise 10 s. */
  readonly interval_ms?: number | undefined;
  /** The period that must stay restorable; Infinity to expire nothing. */
  readonly retain_ms: number;
  /** Path of the encryption key, which S3 requires. */
  readonly key_file?: string | undefined;
  /** Upload to S3 without `key_file`, so that access to the bucket suffices to read all data. */
  readonly unencrypted?: boolean | undefined;
  /** A URL that the leader requests every minute while the backup is healthy. */
  readonly ping_url?: string | undefined;
  /** Whether the cluster manages a program, whose log verification replays. */
  readonly has_program?: boolean | undefined;
}
