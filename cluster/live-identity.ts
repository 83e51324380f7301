/** Identities that follow their files: certificates, keys and authorities are renewed without a restart. */
import { messageOf } from '../platform/assert.ts'
import type { Clock } from '../platform/clock.ts'
import type { Files } from '../platform/files.ts'
import type { Log } from '../platform/log.ts'
import type { TlsIdentity, TlsRules } from '../platform/network.ts'
import { parseRevocations, type Revocations } from '../platform/revocation-list.ts'

/** How long what was read counts as fresh. */
const freshMs = 1000

export interface IdentityFiles {
  readonly certificate: string
  readonly key: string
  /** Undefined: the system's authorities. */
  readonly authority: string | undefined
  /** Lists of certificates that were taken back, PEM, or one as DER. Undefined: none is looked at. */
  readonly revocations?: string | undefined
}

/**
 * The identity of these files, read again whenever a connection asks for it, once a second at most. Files
 * that cannot be read later are a warning, and what they last held stays in use.
 * @throws FilesError when one cannot be read now
 */
export function liveIdentity(
  platform: { readonly files: Files; readonly clock: Clock; readonly log: Log },
  paths: IdentityFiles,
  rules: TlsRules = {},
): TlsIdentity {
  const { files, clock, log } = platform
  const read = () => ({
    certificateAuthority: paths.authority === undefined ? '' : files.readText(paths.authority),
    certificate: files.readText(paths.certificate),
    privateKey: files.readText(paths.key),
    revocations: paths.revocations === undefined ? undefined : readRevocations(files, paths.revocations),
  })
  let texts = read()
  let readAtMs = clock.monotonicMs()
  const current = () => {
    const nowMs = clock.monotonicMs()
    if (nowMs - readAtMs < freshMs) return texts
    readAtMs = nowMs
    try {
      texts = read()
    } catch (error) {
      log.warn('certificate files cannot be read; those before stay in use', { error: messageOf(error) })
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

/** @throws Error when the file holds no list */
function readRevocations(files: Files, path: string): Revocations {
  const bytes = files.readBytes(path)
  try {
    return parseRevocations(bytes)
  } catch (cause) {
    throw new Error(`${path} holds no list of revoked certificates: ${messageOf(cause)}`, { cause })
  }
}
