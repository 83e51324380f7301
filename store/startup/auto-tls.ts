/** Self-signed certificates for `--auto-tls` and `--peer-auto-tls`. They encrypt but do not authenticate. */
import type { Files } from '../../lib/platform/files.ts'
import type { IdentityFiles } from '../../lib/component/live-identity.ts'

const dayMs = 86_400_000
const validDays = 365
const renewBeforeMs = 30 * dayMs

/** Creates `<directory>/<side>.crt` and `.key` for these hosts if they are missing or about to expire. */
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
    ca: `${directory}/${side}.crt`,
  }
  const certificates = await import('../../lib/platform/node/certificates.ts')
  const exists = files.exists(paths.certificate) && files.exists(paths.key)
  if (exists && certificates.certificateNotAfterMs(files.readText(paths.certificate)) - nowMs > renewBeforeMs)
    return paths
  files.makeDirectory(directory, { mode: 0o700 })
  const isIp = (host: string) => host.includes(':') || /^[\d.]+$/.test(host)
  const pair = await certificates.createSelfSigned({
    commonName: `skedia store ${side}`,
    dnsNames: hosts.filter((host) => !isIp(host)),
    ipAddresses: hosts.filter(isIp),
    days: validDays,
  })
  files.write(paths.key, pair.privateKey, { mode: 0o600 }) // first, so that no certificate lacks its key
  files.write(paths.certificate, pair.certificate)
  return paths
}
