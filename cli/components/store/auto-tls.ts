/**
 * Self-signed certificates that a member makes for itself (`--auto-tls`, `--peer-auto-tls`): encryption, no
 * proof.
 */
import type { Files } from '../../../platform/files.ts'
import type { IdentityFiles } from '../../../cluster/live-identity.ts'

const dayMs = 86_400_000
const validDays = 365
const renewBeforeMs = 30 * dayMs

/** Makes `<directory>/<side>.crt` and `.key` where they are missing or run out, for these hosts. */
export async function ensureSelfSigned(
  files: Files,
  options: {
    readonly directory: string
    readonly side: 'client' | 'peer'
    readonly hosts: readonly string[]
    readonly nowMs: number
  },
): Promise<IdentityFiles> {
  const { directory, side, hosts, nowMs } = options
  const paths = {
    certificate: `${directory}/${side}.crt`,
    key: `${directory}/${side}.key`,
    authority: `${directory}/${side}.crt`,
  }
  const maker = await import('../../../platform/node/certificates.ts')
  const isThere = files.exists(paths.certificate) && files.exists(paths.key)
  if (isThere && maker.expiryMs(files.readText(paths.certificate)) - nowMs > renewBeforeMs) return paths
  files.makeDirectory(directory, { mode: 0o700 })
  const isIp = (host: string) => host.includes(':') || /^[\d.]+$/.test(host)
  const pair = await maker.createSelfSigned({
    commonName: `skedia store ${side}`,
    dnsNames: hosts.filter((host) => !isIp(host)),
    ipAddresses: hosts.filter(isIp),
    days: validDays,
  })
  files.write(paths.key, pair.privateKey, { mode: 0o600 }) // first: a certificate without its key would count as made
  files.write(paths.certificate, pair.certificate)
  return paths
}
