import { readFileSync } from 'node:fs';
import { urlOf } from '../../support/project.js';

/** The file of a type's schema: `ClientConnectRequest` is described by `client-connect-request.json`. */
export function schemaFileOf(name: string): string {
  return `${name.replace(/(?<!^)[A-Z]/g, (capital) => `-${capital}`).toLowerCase()}.json`;
}

/** The parsed schema in `schema/<file>`. */
export function loadSchema(file: string): object {
  return JSON.parse(readFileSync(urlOf(`schema/${file}`), 'utf8')) as object;
}
