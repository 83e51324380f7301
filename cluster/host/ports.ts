/**
 * Chooses a cluster's block of ports. Without `--base-port`, a conflict selects the next free block. A port
 * counts as busy if something listens on it or another cluster's `cluster.json` reserves it.
 */
import type { Files } from '../../lib/platform/files.ts'
import type { Network } from '../../lib/platform/network.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { portBlockSize } from '../definition/cluster-plan.ts'

export const defaultBasePort = 6443
/** Blocks tried before giving up. */
const blocksMax = 64
const probeTimeoutMs = 250

export interface LabelledPort {
  readonly name: string
  readonly port: number
}

/** A busy port and its owner, if known. */
export interface PortHolder extends LabelledPort {
  readonly holder: string
}

export interface PortPlatform {
  readonly network: Network
  readonly processes: Processes
}

/** Returns the ports that are in use on loopback. */
export async function busyPorts(
  platform: PortPlatform,
  ports: readonly LabelledPort[],
): Promise<readonly LabelledPort[]> {
  const checked = await Promise.all(
    ports.map(async (named) => ((await isFree(platform.network, named.port)) ? undefined : named)),
  )
  return checked.filter((named) => named !== undefined)
}

async function isFree(network: Network, port: number): Promise<boolean> {
  const address = { host: '127.0.0.1', port }
  // macOS lets a process bind 127.0.0.1 beside another's wildcard listener, and take its traffic.
  const answered = await network.dialBytes({ address, timeoutMs: probeTimeoutMs }).catch(() => undefined)
  answered?.cancel()
  if (answered !== undefined) return false
  try {
    await (await network.listenBytes({ address, onConnection: (connection) => connection.cancel() })).close()
    return true
  } catch (error) {
    if (error instanceof NetworkError && (error.code === 'EADDRINUSE' || error.code === 'EACCES'))
      return false
    throw error
  }
}

/** `pid 4121 (etcd)`, or `another process` if the owner is unknown. */
export async function holderOf(processes: Processes, port: number): Promise<string> {
  try {
    const { stdout } = await processes.run({
      command: 'ss',
      args: ['-Hltnp', `sport = :${port}`],
      timeoutMs: 2_000,
      allowFailure: true,
    })
    const match = /\(\("([^"]+)",pid=(\d+)/.exec(stdout)
    return match === null ? 'another process' : `pid ${match[2]} (${match[1]})`
  } catch {
    return 'another process' // no ss on this machine
  }
}

/** Finds a base at which all of `plan`'s ports are free, and reports the first conflict. */
export async function chooseBasePort(
  platform: PortPlatform,
  options: {
    /** The base port that the user chose. If it is set, a conflict is an error. */
    readonly requested: number | undefined
    /** The ports of other clusters. */
    readonly reserved: ReadonlySet<number>
    /** Returns the ports that the cluster would use with this base port. */
    readonly plan: (basePort: number) => readonly LabelledPort[]
  },
): Promise<{ readonly basePort: number; readonly conflict: PortHolder | undefined }> {
  let conflict: PortHolder | undefined
  const first = options.requested ?? defaultBasePort
  for (let block = 0; block < blocksMax; block += 1) {
    const basePort = first + block * portBlockSize
    const ports = options.plan(basePort)
    const kept = ports.find((named) => options.reserved.has(named.port))
    const busy = kept ?? (await busyPorts(platform, ports))[0]
    if (busy === undefined) return { basePort, conflict }
    const holder = kept ? 'another cluster on this machine' : await holderOf(platform.processes, busy.port)
    if (options.requested !== undefined) throw portInUse({ ...busy, holder }, basePort + portBlockSize)
    conflict ??= { ...busy, holder }
  }
  throw portInUse(conflict ?? { name: 'f1', port: first, holder: 'another process' }, first + 10_000)
}

export function portInUse(held: PortHolder, otherBasePort: number): CliError {
  return new CliError({
    code: 'E_PORT_IN_USE',
    message: `${held.name} cannot listen on 127.0.0.1:${held.port}`,
    found: `held by ${held.holder}`,
    fixes: [
      { command: `skedia up --base-port ${otherBasePort}`, why: 'use another port range' },
      { command: 'skedia ls', why: 'list the clusters on this machine' },
    ],
  })
}

/**
 * Warns of ports in the kernel's ephemeral range. An outgoing connection can take one while its listener
 * restarts.
 */
export function ephemeralPortNotes(files: Files, basePort: number): readonly string[] {
  const path = '/proc/sys/net/ipv4/ip_local_port_range'
  const [first = 0, last = 0] = files.exists(path) ? files.readText(path).split(/\s+/).map(Number) : []
  if (basePort < first || basePort > last) return []
  return [
    `port ${basePort} is an ephemeral port (${first} to ${last}), so a process may find its port taken when it restarts`,
  ]
}
