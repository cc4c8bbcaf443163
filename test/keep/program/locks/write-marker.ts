import { writeFileSync } from 'node:fs';
import { markerPath } from '../../../../src/keep/common/reserved-names.js';
import type { Marker } from '../../../../src/keep/program/locks/marker.js';

export function writeMarker(path: string, marker: Marker): void {
  writeFileSync(markerPath(path), `${JSON.stringify(marker)}\n`);
}
