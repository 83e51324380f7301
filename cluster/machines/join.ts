/** The joining machine's side of `skedia join`: it obtains a number, settings and credentials. */
import { toHex } from '../../platform/hex.ts'
import { type Address, formatAddress } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { writePkiFiles } from '../pki/certificate-store.ts'
import { CliError, describeError } from '../messages/cli-error.ts'
import { type ClusterFile, clusterPaths, writeClusterFile } from '../definition/cluster-file.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { lockDirectory, prepareDirectory } from '../directory/directory.ts'
import { chooseRuntime } from '../host/prerequisites.ts'
import { removeNodes } from '../network/node-cleanup.ts'
import { chooseNetworkIndex } from '../network/node-network.ts'
import { setAside } from '../operations/member-data.ts'
import type { Shell } from '../host/shell.ts'
import { killOrphans } from '../supervisor/orphans.ts'
import { version } from '../version.ts'
import { type Discovery, type JoinGrant, mapSettingFiles } from './join-grant.ts'
import { digestOf, parseJoinToken, pinOf } from './join-token.ts'
import { machineSecret, openMachineClient } from './machine-client.ts'
import { requireLocalAddress, requireRootRuntime } from './machine-options.ts'

interface JoinOptions {
  readonly dir: string
  readonly name: string
  readonly server: Address
  readonly token: string
  /** Default: the address from which the server sees this machine connect. */
  readonly address: string | undefined
}

/** Writes a cluster directory that `bringUp` can start. Safe to repeat. @throws CliError */
export async function enroll(platform: Platform, shell: Shell, options: JoinOptions): Promise<void> {
  const { dir, name, server, token } = options
  const { files, crypto } = platform
  const { pin } = parseJoinToken(token)
  const { certificate, clientAddress } = await discover(platform, server, pin)
  const existing = prepareDirectory(files, dir)
  if (
    existing &&
    (!existing.machine || pinOf(crypto, files.readText(`${clusterPaths(dir).pki}/store-ca.crt`)) !== pin)
  )
    throw new CliError({
      code: 'E_JOIN',
      message: `${dir} holds a different cluster`,
      fixes: [{ command: 'skedia join … --name other' }],
    })
  const lock = lockDirectory(platform, { dir, name })
  const client = openMachineClient(platform, {
    tls: { certificateAuthority: certificate },
    port: server.port,
    credential: token,
  })
  try {
    const address = options.address ?? existing?.machine?.address ?? clientAddress
    requireRootRuntime(await chooseRuntime(shell, platform, { dir, requested: 'runc', existing }))
    await requireLocalAddress(platform, address)
    const request = {
      address,
      version,
      secretDigest: digestOf(crypto, machineSecret(platform, dir)),
      formerNumber: existing?.machine?.number,
    }
    const grant = await client.call<JoinGrant>(server.host, '/join', request).catch((cause: unknown) => {
      throw cause instanceof CliError ? cause : unreachable(server, cause)
    })
    const { machine, registry, token: storeToken } = grant.settings
    // A repeated join only refreshes the list of machines, all of which may have been replaced meanwhile.
    if (existing?.token === storeToken && JSON.stringify(existing.machine) === JSON.stringify(machine))
      return writeClusterFile(files, dir, { ...existing, registry })
    await killOrphans(platform, clusterPaths(dir).children)
    await install(platform, options, grant, existing)
  } finally {
    client.close()
    lock.release()
  }
}

/** Fetches the CA over an unverified connection and checks it against the pin. The token is not sent. */
async function discover(platform: Platform, server: Address, pin: string): Promise<Discovery> {
  const client = openMachineClient(platform, {
    tls: { isUnverified: true },
    port: server.port,
    credential: 'none',
  })
  try {
    const { certificate: text, clientAddress } = await client.call<Discovery>(server.host, '/discover', {})
    // Only the pinned certificate may be trusted, not others that follow it in the same text.
    const [certificate = ''] = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/.exec(text) ?? []
    if (pinOf(platform.crypto, certificate) !== pin)
      throw new Error('its CA does not match the pin in the token')
    return { certificate, clientAddress }
  } catch (cause) {
    throw unreachable(server, cause)
  } finally {
    client.close()
  }
}

async function install(
  platform: Platform,
  { dir, name }: JoinOptions,
  { settings, files }: JoinGrant,
  existing: ClusterFile | undefined,
): Promise<void> {
  const { pki } = clusterPaths(dir)
  const member = `m${settings.machine.number}`
  if (existing) await removeNodes(platform, { cluster: existing, dir })
  await requireFreeRange(platform, settings.networkIndex)
  setAside({ platform, dir }, [member])
  writePkiFiles(platform.files, pki, files)
  const cluster = planCluster({
    ...settings,
    ...mapSettingFiles(settings, (_, file) => `${pki}/${file}`),
    name: existing?.name ?? name,
    id: existing?.id ?? toHex(platform.random.bytes(3)),
    skediaVersion: version,
    runtime: { kind: 'runc' },
    backups: existing?.backups,
    membership: settings.shape.members > 0 ? { founders: [], joined: [member], joining: member } : undefined,
  })
  writeClusterFile(platform.files, dir, cluster)
}

async function requireFreeRange(platform: Platform, index: number): Promise<void> {
  const lower = new Set(Array.from({ length: index }, (_, at) => at))
  if ((await chooseNetworkIndex(platform, lower)) !== index)
    throw new CliError({
      code: 'E_JOIN',
      message: `the cluster uses 10.${64 + index}.0.0/16 and 10.${244 - index}.0.0/16`,
      found: 'this machine already routes one of them',
      fixes: [{ command: 'ip route', why: 'free the range, then repeat the join' }],
    })
}

function unreachable(server: Address, cause: unknown): CliError {
  return new CliError({
    code: 'E_JOIN',
    message: `cannot join through ${formatAddress(server)}`,
    found: describeError(cause),
    cause,
  })
}
