/** Three `skedia store` processes, with or without mutual TLS. */
import { writeFileSync } from 'node:fs'
import { fetchProfile } from '../../../cluster/observer/profiling/profile-client.ts'
import type { Address, TlsIdentity } from '../../../lib/platform/network.ts'
import { createCa, issueCertificate } from '../../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { ClinicTool, ProfileRecording } from '../../../lib/platform/node/profiling/recorder.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { createEtcdClient, createStoreClient, type StoreClient } from '../../../store/client/index.ts'
import type { MemberStart } from '../../../harness/real/store-cluster.ts'
import { bin } from '../driver.ts'
import { BenchCluster } from './bench-cluster.ts'
import { NativeDriver } from './native-driver.ts'
import type { MemberProcess, BenchSubject } from './subject.ts'

export interface SkediaClusterOptions {
  readonly directory: string
  readonly basePort: number
  readonly isTls: boolean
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

export class SkediaCluster extends BenchCluster {
  readonly platform: Platform = createNodePlatform({ component: 'bench', logLevel: 'silent' })
  readonly #options: SkediaClusterOptions
  #tls: TlsIdentity | undefined

  constructor(options: SkediaClusterOptions) {
    const { directory: dir, basePort, isTls, flags = [], env } = options
    const files = { ca: `${dir}/ca.crt`, certificate: `${dir}/member.crt`, key: `${dir}/member.key` }
    super({
      dir,
      basePort: basePort + 1,
      tls: isTls ? { ...files, isForPeers: true } : undefined,
      health: { firstPort: basePort + 21, token: faultToken },
      flags: [`--profiling-token-file=${dir}/token`, '--log-level=warn', ...flags],
      env: { SKEDIA_SUPERVISED: '1', ...env },
    })
    this.#options = options
  }

  protected override async prepare(): Promise<void> {
    if (this.#options.isTls) this.#tls = await issueTo(this.store.dir)
  }

  protected override startOf(): MemberStart {
    // The command is run as a user runs it, so that it sets its own Node flags.
    return { command: [bin] }
  }

  protected async isLeading(member: MemberProcess): Promise<boolean> {
    return (await this.status(member))?.leading === true
  }

  async isServing(member: MemberProcess): Promise<boolean> {
    return (await this.status(member))?.ready === true
  }

  /** A member's status, or undefined if it does not respond. */
  async status(member: MemberProcess): Promise<HealthStatus | undefined> {
    try {
      const response = await fetch(`${this.store.healthUrl(member.index)}/status`, {
        signal: AbortSignal.timeout(1000),
      })
      const status: unknown = await response.json()
      return status as HealthStatus // unsafe: our own health endpoint
    } catch {
      return undefined // not up, or paused
    }
  }

  /** The frames have source names. */
  async profile({ index }: MemberProcess, tool: ClinicTool, durationMs: number): Promise<ProfileRecording> {
    const healthUrl = this.store.healthUrl(index)
    return (await fetchProfile(this.platform, { healthUrl, token: faultToken, tool, durationMs })).recording
  }

  /** A client of etcd's gRPC API, on one member. */
  etcdClient({ clientPort: port }: MemberProcess): StoreClient {
    return createEtcdClient(this.platform, { endpoints: [{ host: '127.0.0.1', port }], tls: this.#tls })
  }

  /** A client of the native protocol. */
  client(): StoreClient {
    const endpoints = this.members.map(({ clientPort: port }): Address => ({ host: '127.0.0.1', port }))
    return createStoreClient(this.platform, { endpoints, tls: this.#tls })
  }

  /** The cluster, accessed through the native protocol. */
  native(): BenchSubject {
    return {
      label: 'skedia native',
      cluster: this,
      connect: () => Promise.resolve(new NativeDriver(this.client())),
    }
  }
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
