/** Three `skedia store` processes, with or without mutual TLS. */
import type { ChildProcess } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import type { Address, TlsIdentity } from '../../../platform/network.ts'
import { createCa, issueCertificate } from '../../../platform/node/certificates.ts'
import { createNodePlatform } from '../../../platform/node/platform.ts'
import type { Platform } from '../../../platform/platform.ts'
import { createStoreClient, type StoreClient } from '../../../store/client/index.ts'
import { end, pidOf, start, until } from '../../processes/children.ts'
import { memberFlags } from '../../processes/store-member.ts'
import { GrpcDriver } from './grpc-driver.ts'
import { NativeDriver } from './native-driver.ts'
import type { Cluster, MemberProcess, Subject } from './subject.ts'
import { fetchProfile } from '../../../cluster/profiling/profile-client.ts'
import type { ClinicTool, Recording } from '../../../platform/node/profiling/recorder.ts'

export interface SkediaClusterOptions {
  readonly directory: string
  readonly basePort: number
  readonly isTls: boolean
  /** The checkout's `bin/skedia.js`. */
  readonly bin: string
  /** Node flags for a member, such as `--cpu-prof`. */
  readonly nodeFlags?: (name: string) => readonly string[]
  /** Additional flags for each member. */
  readonly flags?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** The fields of `/status` that the benchmark reads. */
interface HealthStatus {
  readonly ready?: boolean
  readonly leading?: boolean
  /** `changes`: changes of role, term or leader with their reasons, oldest first. */
  readonly detail?: { readonly changes?: readonly string[] }
}

const faultToken = 'bench'

export class SkediaCluster implements Cluster {
  readonly name = 'skedia'
  readonly members: readonly (MemberProcess & { readonly healthPort: number; readonly peerPort: number })[]
  readonly platform: Platform
  readonly #options: SkediaClusterOptions
  readonly #children = new Map<string, ChildProcess>()
  #tls: TlsIdentity | undefined

  constructor(options: SkediaClusterOptions) {
    this.#options = options
    this.platform = createNodePlatform({ component: 'bench', logLevel: 'silent' })
    this.members = [1, 2, 3].map((n) => ({
      name: `m${n}`,
      pid: 0,
      clientPort: options.basePort + n,
      peerPort: options.basePort + 10 + n,
      healthPort: options.basePort + 20 + n,
    }))
  }

  /** Issues certificates if needed and starts all members. */
  async open(): Promise<this> {
    const { directory, isTls } = this.#options
    rmSync(directory, { recursive: true, force: true })
    mkdirSync(directory, { recursive: true })
    writeFileSync(`${directory}/token`, faultToken)
    if (isTls) this.#tls = await issueTo(directory)
    for (const member of this.members) this.restart(member)
    await until('every member of skedia is up', () => this.#areUp())
    await this.leader()
    return this
  }

  async #areUp(): Promise<boolean> {
    const up = await Promise.all(this.members.map((member) => this.isServing(member)))
    return up.every((isUp) => isUp)
  }

  restart(member: MemberProcess): void {
    const { bin, directory, nodeFlags, env } = this.#options
    const { name } = member
    const flags = nodeFlags?.(name)
    // Without a profiler the command is run as a user runs it, so that it sets its own Node flags.
    const before = flags ? [process.execPath, ...flags] : []
    const [path = bin, ...args] = before
    const child = start({
      path,
      args: [...args, ...(before.length > 0 ? [bin] : []), 'store', ...this.#flags(name)],
      env: { SKEDIA_SUPERVISED: '1', ...env },
      name,
      directory,
    })
    this.#children.set(name, child)
    member.pid = pidOf(child)
  }

  #flags(name: string): readonly string[] {
    const { directory, isTls } = this.#options
    const scheme = isTls ? 'https' : 'http'
    const self = this.members.find((member) => member.name === name)
    if (self === undefined) throw new Error(`there is no member ${name}`)
    const url = (port: number) => `${scheme}://127.0.0.1:${port}`
    const certificates = ['', 'peer-'].flatMap((role) => [
      `--${role}cert-file=${directory}/member.crt`,
      `--${role}key-file=${directory}/member.key`,
      `--${role}trusted-ca-file=${directory}/ca.crt`,
    ])
    return [
      ...memberFlags({
        name,
        dataDir: `${directory}/${name}`,
        clientUrl: url(self.clientPort),
        peerUrl: url(self.peerPort),
        initialCluster: this.members.map((each) => `${each.name}=${url(each.peerPort)}`).join(','),
      }),
      '--initial-cluster-token=bench',
      `--healthz-bind-address=127.0.0.1:${self.healthPort}`,
      `--fault-token-file=${directory}/token`,
      `--profiling-token-file=${directory}/token`,
      '--quota-backend-bytes=17179869184',
      '--log-level=warn',
      ...(isTls ? certificates : []),
      ...(this.#options.flags ?? []),
    ]
  }

  async leader(): Promise<MemberProcess> {
    let found: MemberProcess | undefined
    await until('a member of skedia leads', async () => {
      for (const member of this.members) if ((await this.status(member))?.leading === true) found = member
      return found !== undefined
    })
    if (found === undefined) throw new Error('unreachable')
    return found
  }

  async isServing(member: MemberProcess): Promise<boolean> {
    return (await this.status(member))?.ready === true
  }

  /** A member's status, or undefined if it does not respond. */
  async status(member: MemberProcess): Promise<HealthStatus | undefined> {
    const port = this.members.find(({ name }) => name === member.name)?.healthPort ?? 0
    try {
      const response = await fetch(`http://127.0.0.1:${port}/status`, { signal: AbortSignal.timeout(1000) })
      const status: unknown = await response.json()
      return status as HealthStatus // unsafe: our own health endpoint
    } catch {
      return undefined // not up, or paused
    }
  }

  /** A member's Prometheus metrics. */
  async metrics(member: MemberProcess): Promise<string> {
    const port = this.members.find(({ name }) => name === member.name)?.healthPort ?? 0
    return (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  }

  profile(member: MemberProcess, tool: ClinicTool, durationMs: number): Promise<Recording> {
    const port = this.members.find(({ name }) => name === member.name)?.healthPort ?? 0
    return fetchProfile(this.platform, {
      healthUrl: `http://127.0.0.1:${port}`,
      token: faultToken,
      tool,
      durationMs,
    })
  }

  readonly cut = (member: MemberProcess): Promise<void> => this.#act(member, 'cut')
  readonly heal = (member: MemberProcess): Promise<void> => this.#act(member, 'heal')

  async #act(member: MemberProcess, action: string): Promise<void> {
    const port = this.members.find(({ name }) => name === member.name)?.healthPort ?? 0
    const headers = { authorization: `Bearer ${faultToken}` }
    const response = await fetch(`http://127.0.0.1:${port}/${action}`, { method: 'POST', headers })
    if (!response.ok)
      throw new Error(`${action} of ${member.name}: ${response.status} ${await response.text()}`)
  }

  /** A client of the native protocol. */
  client(): StoreClient {
    const endpoints = this.members.map(({ clientPort: port }): Address => ({ host: '127.0.0.1', port }))
    return createStoreClient(this.platform, { endpoints, tls: this.#tls })
  }

  /** The cluster, accessed through the native protocol. */
  native(): Subject {
    return {
      label: 'skedia native',
      cluster: this,
      connect: () => Promise.resolve(new NativeDriver(this.client())),
    }
  }

  /** The cluster, accessed through etcd's gRPC API; requests go to the leader. */
  grpc(): Subject {
    return {
      label: 'skedia gRPC',
      cluster: this,
      connect: async () => new GrpcDriver(await leaderFirst(this)),
    }
  }

  /** Stops all members gracefully, so that they write their profiles. */
  async stop(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => end(child, 'SIGTERM')))
  }

  async close(): Promise<void> {
    for (const child of this.#children.values()) await end(child)
    rmSync(this.#options.directory, { recursive: true, force: true })
  }
}

/** Client URLs, the leader's first. */
export async function leaderFirst(cluster: Cluster): Promise<readonly string[]> {
  const leader = await cluster.leader()
  const others = cluster.members.filter((member) => member !== leader)
  return [leader, ...others].map(({ clientPort }) => `http://127.0.0.1:${clientPort}`)
}

async function issueTo(directory: string): Promise<TlsIdentity> {
  const authority = await createCa({ commonName: 'bench authority' })
  const { certificate, privateKey } = await issueCertificate(authority, {
    commonName: 'bench',
    ipAddresses: ['127.0.0.1'],
    usages: ['server', 'client'],
  })
  writeFileSync(`${directory}/ca.crt`, authority.certificate)
  writeFileSync(`${directory}/member.crt`, certificate)
  writeFileSync(`${directory}/member.key`, privateKey)
  return { certificateAuthority: authority.certificate, certificate, privateKey }
}
