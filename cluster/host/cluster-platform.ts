/**
 * The platform of a supervisor: that of a component, plus what only cluster management needs from the
 * machine. The simulation replaces every member.
 */
import {
  inspectCertificate,
  issuerCommonName,
  publicKeyIn,
} from '../../lib/platform/node/certificate-check.ts'
import { availableMemoryBytes } from '../../lib/platform/node/available-memory.ts'
import type * as issuer from '../../lib/platform/node/certificates.ts'
import { type FreeSpace, spaceAt } from '../../lib/platform/node/free-space.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { createTokenKey, type TokenKey } from '../../lib/platform/node/token-key.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { BackendHost } from '../../store/index.ts'

export interface X509 extends Pick<typeof issuer, 'createCa' | 'issueCertificate'> {
  readonly inspectCertificate: typeof inspectCertificate
  readonly issuerCommonName: typeof issuerCommonName
  readonly publicKeyIn: typeof publicKeyIn
  readonly createTokenKey: typeof createTokenKey
}

export interface ClusterPlatform extends Platform {
  readonly x509: X509
  /** The backend of the member whose data is in `directory`. */
  backendAt(directory: string): 'level' | BackendHost
  /** Undefined if the path cannot be examined. */
  readonly spaceAt: (path: string) => FreeSpace | undefined
  readonly availableMemoryBytes: () => number
}

/** The X.509 library is slow to load, and most starts issue no certificate. */
const loadIssuer = () => import('../../lib/platform/node/certificates.ts')

/** `firstTokenKey` is what the first call of `createTokenKey` returns. */
export function createClusterPlatform(component: string, firstTokenKey?: Promise<TokenKey>): ClusterPlatform {
  const unusedKeys = firstTokenKey ? [firstTokenKey] : []
  return {
    ...createNodePlatform({ component, logLevel: 'silent' }),
    x509: {
      inspectCertificate,
      issuerCommonName,
      publicKeyIn,
      createTokenKey: () => unusedKeys.pop() ?? createTokenKey(),
      createCa: async (options) => (await loadIssuer()).createCa(options),
      issueCertificate: async (authority, spec) => (await loadIssuer()).issueCertificate(authority, spec),
    },
    backendAt: () => 'level',
    spaceAt,
    availableMemoryBytes,
  }
}
