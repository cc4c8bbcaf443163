/** `pictures.ts` records what each subject showed, so that a test can notice an outdated picture without a browser. */
import { readFileSync, writeFileSync } from 'node:fs';
import { PROJECT } from '../support/project.js';

export const PICTURES = `${PROJECT}docs/pictures`;

const FILE = `${PICTURES}/records.json`;

export interface PictureRecord {
  /** The section headings of a status page. */
  readonly headings: readonly string[];
}

/** By subject, which is the part of a picture's name before its size. */
export function readRecords(): Record<string, PictureRecord> {
  return JSON.parse(readFileSync(FILE, 'utf8')) as Record<string, PictureRecord>;
}

export function writeRecord(subject: string, record: PictureRecord): void {
  writeFileSync(FILE, `${JSON.stringify({ ...readRecords(), [subject]: record }, undefined, 2)}\n`);
}
