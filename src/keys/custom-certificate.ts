import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { createSecureContext, type SecureContext } from 'node:tls';
import { errorCode } from '../common/errors.js';
import { readLimitedFile } from '../common/limited-file.js';
import { watchFiles, type FileWatchOptions } from './file-watch.js';
import { readKeyText } from './key-file.js';
import { CERTIFICATES } from './credentials-file.js';
import { KeyFileError } from './keyring.js';

/** Paths of two PEM files: a certificate chain and its private key. */
export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
}

/** A chain has a few kilobytes, and TLS clients accept about 100. */
const MAX_CHAIN_BYTES = 1024 * 1024;

/** Warn this long before expiry, so that the operator has time to renew the certificate. */
const EXPIRY_WARNING_MS = 14 * 24 * 3_600_000;

/** A certificate supplied by the operator, typically from a CA that clients already trust. */
export class CustomCertificate {
  readonly context: SecureContext;
  readonly #certificate: X509Certificate;

  /** `pem` is the concatenated content of both files. Throws a KeyFileError if it is invalid. */
  constructor(pem: string, { cert, key }: CertificateFiles) {
    try {
      this.#certificate = new X509Certificate(pem);
    } catch {
      throw new KeyFileError(`cannot parse a certificate in ${cert}: expected a PEM file`);
    }
    try {
      this.context = createSecureContext({
        cert: pem,
        key: pem,
        minVersion: 'TLSv1.3',
        maxVersion: 'TLSv1.3',
      });
    } catch (error) {
      if (!errorCode(error as Error).endsWith('_MISMATCH')) {
        throw new KeyFileError(
          `cannot parse a private key in ${key}: expected a PEM file without a passphrase`,
        );
      }
      throw new KeyFileError(
        matchesLaterCertificate(pem)
          ? `the certificates in ${cert} are in the wrong order: ` +
              "the node's certificate must be first, and each must be followed by that " +
              'of its issuer'
          : `the private key in ${key} does not match the certificate in ${cert}`,
      );
    }
  }

  /** Whether the certificate is valid for this host name or IP address. */
  isFor(place: string): boolean {
    // Strip the zone of a link-local address, which certificates never contain.
    const [host = ''] = place.split('%', 1);
    const found = isIP(host) === 0 ? this.#certificate.checkHost(host) : this.#certificate.checkIP(host);
    return found !== undefined;
  }

  /** The expiry time in milliseconds since 1970. */
  get ends_ms(): number {
    return Date.parse(this.#certificate.validTo);
  }
}

/** Whether the private key in `pem` belongs to a certificate other than the first. */
function matchesLaterCertificate(pem: string): boolean {
  const [key = ''] = /^-----BEGIN ([A-Z ]*PRIVATE KEY)-----$[^-]*^-----END \1-----$/m.exec(pem) ?? [];
  const later = (pem.match(CERTIFICATES) ?? []).slice(1);
  try {
    const own = createPrivateKey(key);
    return later.some((certificate) => new X509Certificate(certificate).checkPrivateKey(own));
  } catch {
    return false;
  }
}

export interface CertificateWatchOptions extends Pick<FileWatchOptions, 'every' | 'onRefused'> {
  readonly onTaken: () => void;
  /**
   * Called once if the certificate has expired or expires within two weeks. It stays in use, because clients
   * decide whether to accept it.
   */
  readonly onEnding: (text: string) => void;
  readonly now_ms: () => number;
}

/** A certificate that is reloaded when its files change. */
export interface CertificateWatch {
  /** The certificate currently in effect. */
  readonly certificate: CustomCertificate;
  readonly end: () => void;
}

/**
 * Loads a certificate and reloads it when its files change. Rejects with a KeyFileError if the initial files
 * are invalid. Later errors are reported, and the last valid pair stays in effect.
 */
export async function watchCertificate(
  files: CertificateFiles,
  { every, onRefused, onTaken, onEnding, now_ms }: CertificateWatchOptions,
): Promise<CertificateWatch> {
  const read = async (): Promise<string> =>
    `${await readPublic(files.cert)}\n${await readKeyText(files.key)}`;
  const text = await read();
  let certificate = new CustomCertificate(text, files);
  let warned: CustomCertificate | undefined;
  const warnIfExpiring = (): void => {
    if (warned === certificate || certificate.ends_ms - now_ms() > EXPIRY_WARNING_MS) return;
    warned = certificate;
    const [day = ''] = new Date(certificate.ends_ms).toISOString().split('T');
    const verb = certificate.ends_ms < now_ms() ? 'expired' : 'expires';
    onEnding(
      `the certificate in ${files.cert} ${verb} on ${day}; replace the file, which is reloaded within seconds`,
    );
  };
  const take = (changed: string): void => {
    certificate = new CustomCertificate(changed, files);
    onTaken();
  };
  warnIfExpiring();
  const end = watchFiles({
    text,
    read,
    take,
    onRefused,
    every: (poll) =>
      every(() => {
        poll();
        warnIfExpiring();
      }),
  });
  return {
    get certificate() {
      return certificate;
    },
    end,
  };
}

/** Returns only the certificates in a PEM file. Rejects with a KeyFileError. */
export async function readCertificates(path: string): Promise<string> {
  const found = (await readPublic(path)).match(CERTIFICATES) ?? [];
  try {
    for (const certificate of found) new X509Certificate(certificate);
    if (found.length > 0) return `${found.join('\n')}\n`;
  } catch {
    // Reported below.
  }
  throw new KeyFileError(`cannot parse a certificate in ${path}: expected a PEM file`);
}

async function readPublic(path: string): Promise<string> {
  const bytes = await readLimitedFile(path, MAX_CHAIN_BYTES).catch((error: unknown) => {
    throw new KeyFileError(`cannot read ${path} (${String(error)})`);
  });
  return bytes.toString();
}
