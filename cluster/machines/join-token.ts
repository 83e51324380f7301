/**
 * Join tokens: `<role>.<expiry>.<CA pin>.<signature>`. The signature is an HMAC with a key that only
 * control-plane machines can derive, so any of them can create and verify a token. The registry only lists
 * tokens and marks the revoked ones.
 *
 * The pin is that of `store-ca`, which signs the machine API's certificate. Unlike `ca`, it never signs
 * anything for a worker, so a worker cannot pose as a control-plane machine to capture a token.
 */
import { formatTime } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type ClusterFile,
  clusterPaths,
  type MachineRole,
  type MachineRegistry,
  storeTokenOf,
  type TokenRecord,
} from '../definition/cluster-file.ts'
import { machineApiPort } from '../definition/cluster-plan.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { hexDigestOf } from '../definition/machine-list.ts'

type TokenPlatform = Pick<Platform, 'crypto' | 'files' | 'clock'>

export const defaultTokenTtlMs = 24 * 3_600_000

export interface JoinToken {
  readonly role: MachineRole
  readonly expiresMs: number
  readonly pin: string
}

export function createJoinToken(
  platform: TokenPlatform,
  found: FoundCluster,
  role: MachineRole,
  ttlMs: number,
): string {
  const pin = pinOf(platform.crypto, platform.files.readText(`${clusterPaths(found.dir).pki}/store-ca.crt`))
  // Two tokens with the same claims would be one token, which may have been revoked.
  for (let expiry = Math.floor((platform.clock.wallMs() + ttlMs) / 1000); ; expiry += 1) {
    const token = signed(platform, found, `${role}.${expiry}.${pin}`)
    const { id } = tokenRecordOf(platform.crypto, token)
    if (!found.cluster.registry?.tokens?.some((record) => record.id === id)) return token
  }
}

/** The command that joins a new machine through this one. */
export function joinCommand({ machine, basePort }: ClusterFile, token: string): string {
  return `skedia join ${machine?.address}:${machineApiPort(basePort)} --token ${token}`
}

export function tokenRecordOf(crypto: Crypto, token: string): TokenRecord {
  const { role, expiresMs } = parseJoinToken(token)
  return { id: hexDigestOf(crypto, token).slice(0, 8), role, expiresMs }
}

/** Adds or replaces records, and forgets expired ones. Pure. */
export function withTokens(
  registry: MachineRegistry,
  records: readonly TokenRecord[],
  nowMs: number,
): MachineRegistry {
  const others = (registry.tokens ?? []).filter(({ id }) => !records.some((record) => record.id === id))
  // A machine with a slow clock accepts a token for longer.
  const tokens = [...others, ...records].filter(({ expiresMs }) => expiresMs + defaultTokenTtlMs > nowMs)
  return { ...registry, version: registry.version + 1, tokens }
}

/** @throws CliError E_JOIN */
export function requireUnrevoked(registry: MachineRegistry, { id }: TokenRecord): void {
  if (registry.tokens?.some((record) => record.id === id && record.isRevoked))
    throw tokenError('it was revoked')
}

/** Does not check the signature. @throws CliError E_JOIN */
export function parseJoinToken(text: string): JoinToken {
  const [, role, expiry, pin] = /^([a-z-]+)\.(\d+)\.([0-9a-f]{64})\.[0-9a-f]{32}$/.exec(text) ?? []
  if ((role !== 'control-plane' && role !== 'worker') || pin === undefined)
    throw tokenError('it is malformed')
  return { role, expiresMs: Number(expiry) * 1000, pin }
}

/** Returns the role that the token grants. @throws CliError E_JOIN */
export function verifyJoinToken(platform: TokenPlatform, found: FoundCluster, text: string): MachineRole {
  const { role, expiresMs } = parseJoinToken(text)
  const expected = signed(platform, found, text.slice(0, text.lastIndexOf('.')))
  // Comparing digests prevents a timing attack.
  if (hexDigestOf(platform.crypto, text) !== hexDigestOf(platform.crypto, expected))
    throw tokenError('this cluster did not issue it')
  if (platform.clock.wallMs() >= expiresMs) throw tokenError(`it expired at ${formatTime(expiresMs)}`)
  return role
}

/** The digest of the CA's public key, which survives a renewal of its certificate. */
export function pinOf(crypto: Crypto, certificate: string): string {
  return hexDigestOf(crypto, crypto.publicKeyOf(certificate))
}

/** The key includes the store's token, so a restore or recovery invalidates all join tokens. */
function signed({ crypto, files }: TokenPlatform, { cluster, dir }: FoundCluster, claims: string): string {
  const key = crypto.digest(
    `join token\n${storeTokenOf(cluster)}\n${files.readText(`${clusterPaths(dir).pki}/store-ca.key`)}`,
  )
  const mac = crypto.sign(
    { method: 'HS256', privateKey: Buffer.from(key).toString('base64') },
    Buffer.from(claims),
  )
  return `${claims}.${toHex(mac.subarray(0, 16))}`
}

function tokenError(found: string): CliError {
  return new CliError({
    code: 'E_JOIN',
    message: 'the join token is not valid',
    found,
    fixes: [{ command: 'skedia token --help', why: 'create a new one on a control-plane machine' }],
  })
}
