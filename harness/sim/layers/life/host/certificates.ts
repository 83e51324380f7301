/**
 * Simulated X.509: certificates that the simulated network understands, with keys and a period of validity.
 */
import type { X509 } from '../../../../../cluster/host/cluster-platform.ts'
import { bundleEntriesOf } from '../../../../../cluster/state/pki/rotation-file.ts'
import { toHex } from '../../../../../lib/platform/encoding/hex.ts'
import type { Platform } from '../../../../../lib/platform/platform.ts'
import { simKeyIn } from '../../../../../lib/platform/sim/crypto.ts'

interface Parsed {
  readonly key: string
  readonly authority: string
  readonly issuedMs: number
}

const dayMs = 86_400_000

export function simX509({ clock, random }: Pick<Platform, 'clock' | 'random'>): X509 {
  const newKey = () => `key${toHex(random.bytes(6))}`
  return {
    createCa: async ({ privateKey }) => {
      const key = keyIn(privateKey ?? '') ?? newKey()
      const lines = ['-----BEGIN CERTIFICATE-----', key, clock.wallMs(), '-----END CERTIFICATE-----']
      return { certificate: lines.join('\n'), privateKey: `private ${key}.` }
    },
    issueCertificate: async (ca, { commonName, organizations = [] }) => {
      const leaf: Parsed = { key: newKey(), authority: keyIn(ca.privateKey) ?? '', issuedMs: clock.wallMs() }
      return {
        certificate: JSON.stringify({ ...leaf, commonName, organizations }),
        privateKey: `private ${leaf.key}.`,
      }
    },
    createTokenKey: async () => {
      const key = newKey()
      return { privateKey: `private ${key}.`, publicKey: publicPem(key) }
    },
    inspectCertificate: (pem, privateKey, ca) => {
      const found = parse(pem)
      if (found === undefined || found.key !== keyIn(privateKey) || found.authority !== parse(ca ?? pem)?.key)
        return undefined
      const notAfterMs = found.issuedMs + (ca === undefined ? 3650 : 365) * dayMs
      return { notBeforeMs: found.issuedMs - dayMs, notAfterMs, hasKeyIdentifier: true }
    },
    issuerCommonName: () => undefined,
    publicKeyIn: (pem) => {
      const key = keyIn(pem) ?? parse(pem)?.key
      return key && publicPem(key)
    },
  }
}

function publicPem(key: string): string {
  return `-----BEGIN PUBLIC KEY-----\npublic ${key}.\n-----END PUBLIC KEY-----`
}

/** The key in a PEM file. Undefined if the final dot is missing, which shows that the file is truncated. */
function keyIn(pem: string): string | undefined {
  return /^(?:private|public) (key\w+)\.$/.exec(simKeyIn(pem))?.[1]
}

function parse(pem: string): Parsed | undefined {
  const [, key, issued] =
    /^-----BEGIN CERTIFICATE-----\n(\w+)\n(\d+)\n-----END CERTIFICATE-----$/.exec(
      bundleEntriesOf(pem)[0] ?? '',
    ) ?? []
  if (key) return { key, authority: key, issuedMs: Number(issued) }
  try {
    return JSON.parse(pem)
  } catch {
    return undefined // torn by a power cut
  }
}
