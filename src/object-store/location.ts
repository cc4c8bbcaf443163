import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

import { isKey } from './object-store.js';

export interface S3Location {
  readonly kind: 's3';
  /** The canonical form, which parses to the same location. */
  readonly url: string;
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  /** The origin of a provider other than AWS. */
  readonly endpoint: string | undefined;
  readonly region: string | undefined;
}

export interface DirectoryLocation {
  readonly kind: 'directory';
  /** The absolute path. */
  readonly url: string;
}

export type StoreLocation = S3Location | DirectoryLocation;

const FORM = 's3://BUCKET/PREFIX[?endpoint=https://HOST&region=REGION]';
const NO_SECRETS = 'Set PAXOSD_S3_ACCESS_KEY_ID and PAXOSD_S3_SECRET_ACCESS_KEY instead';

/** Parses an S3 URL, a file URL or a path. Errors never quote the text, which may contain a secret. */
export function parseLocation(text: string): StoreLocation {
  const scheme = /^([a-z][a-z\d+.-]*):\/\//i.exec(text)?.[1]?.toLowerCase();
  if (scheme === 's3') return parseS3(text.slice('s3://'.length));
  if (scheme === 'file') return { kind: 'directory', url: resolve(fileURLToPath(text)) };
  if (scheme !== undefined) {
    throw new Error(`the scheme ${scheme}:// is not supported. Use ${FORM} or a directory`);
  }
  if (text === '' || /^s3:/i.test(text)) throw new Error(`expected ${FORM} or a directory`);
  return { kind: 'directory', url: resolve(text) };
}

function parseS3(text: string): S3Location {
  const [path = '', ...query] = text.split('?');
  if (path.includes('@')) throw new Error(`an S3 URL must not contain credentials. ${NO_SECRETS}`);
  const [bucket = '', ...parts] = path.split('/');
  if (!/^[a-z\d][a-z\d._-]{1,61}[a-z\d]$/i.test(bucket)) {
    throw new Error(`a bucket name has 3 to 63 letters, digits, dots and hyphens. Expected ${FORM}`);
  }
  const prefix = parts.filter((part) => part !== '').join('/');
  if (prefix !== '' && !isKey(prefix)) {
    throw new Error('an S3 prefix may contain only letters, digits, "-", "_", "/" and non-leading dots');
  }
  const parameters = new URLSearchParams(query.join('?'));
  if ([...parameters.keys()].some((name) => name !== 'endpoint' && name !== 'region')) {
    throw new Error(`an S3 URL takes only the parameters endpoint and region. Expected ${FORM}`);
  }
  const given = parameters.get('endpoint');
  const endpoint = given === null ? undefined : parseEndpoint(given);
  const region = parameters.get('region') ?? undefined;
  if (region !== undefined && !isRegion(region)) {
    throw new Error('a region consists of letters, digits and hyphens, such as eu-west-1');
  }
  const search = [endpoint && `endpoint=${endpoint}`, region && `region=${region}`].filter(Boolean).join('&');
  const url = `s3://${bucket}${prefix && `/${prefix}`}${search && `?${search}`}`;
  return { kind: 's3', url, bucket, prefix: prefix && `${prefix}/`, endpoint, region };
}

export function isRegion(text: string): boolean {
  return /^[a-z\d-]{1,64}$/i.test(text);
}

function parseEndpoint(text: string): string {
  const url = /^https?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (url !== undefined && (url.username !== '' || url.password !== '')) {
    throw new Error(`an S3 endpoint must not contain credentials. ${NO_SECRETS}`);
  }
  if (url?.pathname !== '/' || url.search !== '') {
    throw new Error('an S3 endpoint has the form https://HOST[:PORT], without the bucket or a path');
  }
  return url.origin;
}
