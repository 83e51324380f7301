/** The joining machine's side of `skedia join`: it obtains a number, settings and credentials. */
import { toHex } from '../../../lib/platform/encoding/hex.ts'
import { type Address, formatAddress } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { pkiFileName } from '../../state/pki/certificate-store.ts'
import { CliError, describeError } from '../../../lib/component/cli-error.ts'
import { nodeCidrOf, podCidrOf } from '../../definition/address-ranges.ts'
import { type ClusterFile, clusterPaths, readClusterFile } from '../../definition/cluster-file.ts'
import { planCluster, replan } from '../../definition/cluster-plan.ts'
import { lockClusterDirectory, prepareDirectory } from '../../state/directory/directory.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import { chooseRuntime } from '../../host/prerequisites.ts'
import { removeNodes } from '../../network/node-cleanup.ts'
import { chooseNetworkIndex } from '../../network/node-network.ts'
import { newAsidePath } from '../../state/store/member-data.ts'
import type { Shell } from '../../host/shell.ts'
import type { Rebuild } from '../../state/directory/intent.ts'
import { newEntry } from '../../state/directory/journal.ts'
import { rebuildOperation, settleRebuild } from '../../operations/rebuild/rebuild.ts'
import { runOperation } from '../../operations/runner.ts'
import { killOrphans } from '../../host/orphans.ts'
import { claimNodes } from '../../host/ownership.ts'
import { version } from '../../version.ts'
import { defineAddress } from '../../machines/address-change.ts'
import { type JoinDiscovery, type JoinGrant, mapSettingFiles } from './join-grant.ts'
import { parseJoinToken, pinOf } from '../../machines/join-token.ts'
import { hexDigestOf, isSameMachine } from '../../definition/machine-list.ts'
import { machineSecret, openMachineClient } from '../../machines/machine-client.ts'
import { isLocalAddress, requireLocalAddress, requireRootRuntime } from '../../machines/machine-options.ts'

interface JoinOptions {
  readonly dir: string
  readonly name: string
  readonly server: Address
  readonly token: string
  /**
   * Default: the address of an earlier join, or else the address from which the server sees this machine
   * connect.
   */
  readonly address: string | undefined
  readonly nodeName?: string | undefined
  /** The timeout of each request. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/** Writes a cluster directory that `bringUp` can start. Safe to repeat. @throws CliError */
export async function enroll(platform: ClusterPlatform, shell: Shell, options: JoinOptions): Promise<void> {
  const { dir, name } = options
  const { pin } = parseJoinToken(options.token)
  const discovery = await discover(platform, options, pin)
  prepareDirectory(platform.files, dir)
  const lock = lockClusterDirectory(platform, { dir, name })
  try {
    await killOrphans(platform, dir)
    await settleRebuild({ platform, dir }, { ...options, platform })
    const existing = readClusterFile(platform.files, dir)
    const ca = `${clusterPaths(dir).pki}/store-ca.crt`
    const hasSameCa = existing?.machine && pinOf(platform.crypto, platform.files.readText(ca)) === pin
    if (existing && !hasSameCa && !(existing.machine && existing.createdAt === discovery.createdAt))
      throw new CliError({
        code: 'E_JOIN',
        message: `${dir} holds a different cluster`,
        fixes: [{ command: 'skedia join … --name other' }],
      })
    requireRootRuntime(await chooseRuntime(shell, platform, { dir, requested: 'runc', existing }))
    if (existing) claimNodes(platform, { cluster: existing, dir })
    const former = existing?.machine?.address
    const address =
      options.address ??
      (former && (await isLocalAddress(platform, former)) ? former : discovery.clientAddress)
    await requireLocalAddress(platform, address)
    const grant = await requestGrant(platform, options, {
      discovery,
      address,
      formerNumber: existing?.machine?.number,
    })
    const { machine, registry, token } = grant.settings
    if (existing && existing.token === token && isSameMachine(machine, existing.machine)) {
      // A repeated join only refreshes the list of machines, all of which may have been replaced meanwhile.
      const cluster = replan(existing, { registry, machine: { ...machine, address }, isRemoved: undefined })
      return defineAddress(platform, { cluster, dir }, existing)
    }
    await install(
      platform,
      options,
      { ...grant, settings: { ...grant.settings, machine: { ...machine, address } } },
      existing,
    )
  } finally {
    lock.release()
  }
}

async function requestGrant(
  platform: Platform,
  options: JoinOptions,
  {
    discovery,
    ...own
  }: {
    readonly discovery: JoinDiscovery
    readonly address: string
    readonly formerNumber: number | undefined
  },
): Promise<JoinGrant> {
  const { dir, server, token: credential, timeoutMs } = options
  const tls = { certificateAuthority: discovery.certificate }
  const client = openMachineClient(platform, {
    tls,
    port: server.port,
    credential,
    connectTimeoutMs: timeoutMs,
  })
  const request = {
    ...own,
    nodeName: options.nodeName,
    version,
    secretDigest: hexDigestOf(platform.crypto, machineSecret(platform, dir)),
  }
  try {
    return await client.call<JoinGrant>(server.host, '/join', request, { timeoutMs })
  } catch (cause) {
    throw cause instanceof CliError ? cause : unreachable(server, cause)
  } finally {
    client.close()
  }
}

/** Fetches the CA over an unverified connection and checks it against the pin. The token is not sent. */
async function discover(
  platform: Platform,
  { server, timeoutMs }: JoinOptions,
  pin: string,
): Promise<JoinDiscovery> {
  const client = openMachineClient(platform, {
    tls: { isUnverified: true },
    port: server.port,
    credential: 'none',
    connectTimeoutMs: timeoutMs,
  })
  try {
    const { certificate: text, ...others } = await client.call<JoinDiscovery>(
      server.host,
      '/discover',
      {},
      { timeoutMs },
    )
    // Only the pinned certificate may be trusted, not others that follow it in the same text.
    const [certificate = ''] = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/.exec(text) ?? []
    if (pinOf(platform.crypto, certificate) !== pin)
      throw new Error('its CA does not match the pin in the token')
    return { ...others, certificate }
  } catch (cause) {
    throw unreachable(server, cause)
  } finally {
    client.close()
  }
}

async function install(
  platform: ClusterPlatform,
  { dir, name, signal }: JoinOptions,
  { settings, files }: JoinGrant,
  existing: ClusterFile | undefined,
): Promise<void> {
  const { pki } = clusterPaths(dir)
  const member = `m${settings.machine.number}`
  if (existing) await removeNodes(platform, { cluster: existing, dir })
  await requireFreeRange(platform, settings)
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
  const site = { platform, dir }
  const keys = Object.entries(files).map(
    ([file, text]) => [`pki/${pkiFileName(file)}`, Buffer.from(text)] as const,
  )
  const material = { cluster, files: new Map(keys), source: undefined }
  const intent: Rebuild = { kind: 'rebuild', cause: 'join', aside: newAsidePath(site), running: [] }
  await runOperation({ ...site, signal }, newEntry(intent), rebuildOperation(site, intent, { material }))
}

async function requireFreeRange(
  platform: Platform,
  { networkIndex: index, ranges }: JoinGrant['settings'],
): Promise<void> {
  const lower = new Set(Array.from({ length: index }, (_, at) => at))
  if ((await chooseNetworkIndex(platform, lower, ranges)) !== index)
    throw new CliError({
      code: 'E_JOIN',
      message: `the cluster uses ${nodeCidrOf(index)} and ${podCidrOf(index, ranges)}`,
      found: 'this machine already routes one of them',
      fixes: [{ command: 'ip route', why: 'free the range, then repeat the join' }],
    })
}

function unreachable(server: Address, cause: unknown): CliError {
  return new CliError({
    code: 'E_JOIN',
    message: `cannot join through ${formatAddress(server)}`,
    found: describeError(cause),
    fixes: [{ command: 'skedia join …', why: 'repeat the command; that is safe at any point' }],
    cause,
  })
}
