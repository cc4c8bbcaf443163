/** Deliberate bugs in the continuous backup, which `loadSubject` inserts. */

export type Change = readonly [file: string, pattern: RegExp, replacement: string];

export const MUTANTS = {
  segment_before_attachment: [
    'continuous/uploader.ts',
    /(await this\.#putAttachments\(cursor, attachments\);)(\s*const \{ segment, next \}[^;]*;)/,
    '$2 $1',
  ],
  attachment_expires_before_segment: [
    'continuous/retention.ts',
    /Math\.min\(least, segment\.first\)/,
    'least',
  ],
  attachment_never_expires: ['continuous/retention.ts', /entry < first\)/, 'false)'],
  gap_without_proof: ['continuous/resume.ts', /is_restore_point \|\| isCoveredBy/, 'true || isCoveredBy'],
  segment_without_log_hash: ['continuous/uploader.ts', /\{ \.\.\.cluster, log_hash \}/, 'cluster'],
  members_never_asked: ['continuous/uploader.ts', /may_ask = true/, 'may_ask = false'],
  timeline_never_confirmed: ['backup/node-backup.ts', /CONFIRM_MS = .*/, 'CONFIRM_MS = Infinity;'],
} as const satisfies Record<string, Change>;

export type Mutant = keyof typeof MUTANTS;
