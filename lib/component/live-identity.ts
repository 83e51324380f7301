/** TLS identities that reload their certificate, key and CA files without a restart. */
import { codeOf, messageOf } from '../platform/assert.ts'
import type { Clock } from '../platform/clock.ts'
import type { Files } from '../platform/files.ts'
import type { Log } from '../platform/log.ts'
import type { TlsIdentity, TlsRules } from '../platform/network.ts'
import { parseRevocations, type Revocations } from '../platform/cryptography/revocation-list.ts'

/** How long file contents are cached. */
const freshMs = 1000

export interface IdentityFiles {
  readonly certificate: string
  readonly key: string
  /** Defaults to the system's CAs. */
  readonly ca: string | undefined
  /** A file of PEM CRLs, or one DER CRL. Without it, revocation is not checked. */
  readonly revocations?: string | undefined
}

/**
 * Rereads the files when a connection needs them, at most once a second. If a reload fails, it logs a warning
 * and keeps the previous contents.
 * @throws FilesError if the first read fails
 */
export function liveIdentity(
  platform: { readonly files: Files; readonly clock: Clock; readonly log: Log },
  paths: IdentityFiles,
  rules: TlsRules = {},
): TlsIdentity {
  const { files, clock, log } = platform
  const read = () => ({
    certificateAuthority: paths.ca === undefined ? '' : files.readText(paths.ca),
    certificate: files.readText(paths.certificate),
    privateKey: files.readText(paths.key),
    revocations: paths.revocations === undefined ? undefined : readRevocations(files, paths.revocations),
  })
  let texts = read()
  let readAtMs = clock.monotonicMs()
  let hasFailed = false
  const current = () => {
    const nowMs = clock.monotonicMs()
    if (nowMs - readAtMs < freshMs) return texts
    readAtMs = nowMs
    try {
      texts = read()
      hasFailed = false
    } catch (error) {
      // Do not warn about a single EACCES. Under sudo, another thread can briefly switch the process to the
      // user's ids, so only a repeated failure is a problem.
      if (hasFailed || codeOf(error) !== 'EACCES')
        log.warn('cannot reload certificate files; keeping the previous ones', { error: messageOf(error) })
      hasFailed = true
    }
    return texts
  }
  return {
    get certificateAuthority() {
      return current().certificateAuthority
    },
    get certificate() {
      return current().certificate
    },
    get privateKey() {
      return current().privateKey
    },
    rules: {
      ...rules,
      get revocations() {
        return current().revocations
      },
    },
  }
}

/** @throws Error if the file contains no CRL */
function readRevocations(files: Files, path: string): Revocations {
  const bytes = files.readBytes(path)
  try {
    return parseRevocations(bytes)
  } catch (cause) {
    throw new Error(`${path} is not a certificate revocation list: ${messageOf(cause)}`, { cause })
  }
}

/** Reads the files once. @throws FilesError */
export function readIdentity(
  files: Files,
  paths: { readonly ca: string; readonly certificate: string; readonly key: string },
): TlsIdentity {
  return {
    certificateAuthority: files.readText(paths.ca),
    certificate: files.readText(paths.certificate),
    privateKey: files.readText(paths.key),
  }
}
