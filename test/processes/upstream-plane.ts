/** Kubernetes' own control plane on loopback: etcd, apiservers, and on request the other two programs. */
import type { ChildProcess } from 'node:child_process'
import { dirname } from 'node:path'
import { defined } from '../../lib/platform/assert.ts'
import { issueCertificate } from '../../lib/platform/node/certificates.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { createServerKeys, KubeApiserver, type ServerKeys } from '../e2e/kube-apiserver.ts'
import { end, pidOf, requirePrograms, startChild, pollUntil } from '../../harness/real/children.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'

const leaders = ['scheduler', 'controller-manager'] as const
export type UpstreamLeader = (typeof leaders)[number]

/** The default rate limits would decide every result. */
export const upstreamLeaderFlags = ['--secure-port=0', '--kube-api-qps=1000', '--kube-api-burst=1000']

export interface UpstreamOptions {
  /** kube-apiserver. The other programs are in the same directory. */
  readonly binary: string
  readonly dir: string
  /** One for each apiserver. */
  readonly ports: readonly number[]
  /** The first of two ports for each member. */
  readonly etcdPort: number
  readonly members: number
  /** Of the apiservers. */
  readonly flags: readonly string[]
  readonly keys?: ServerKeys
}

/** @throws Error that names what is missing for a whole control plane */
export function requireUpstreamPrograms(binary: string): void {
  requirePrograms('etcd', binary, ...leaders.map((kind) => `${dirname(binary)}/kube-${kind}`))
}

export class UpstreamPlane {
  readonly #platform: Platform
  readonly #options: UpstreamOptions
  readonly #etcd: RealStoreCluster
  readonly #leaders = new Map<string, ChildProcess>()
  #servers: readonly KubeApiserver[] = []
  #keys: ServerKeys | undefined

  constructor(platform: Platform, options: UpstreamOptions) {
    this.#platform = platform
    this.#options = options
    this.#etcd = new RealStoreCluster({
      program: 'etcd',
      dir: `${options.dir}-etcd`,
      basePort: options.etcdPort,
    })
  }

  /** The first apiserver. Its files are in `dir`. */
  get server(): KubeApiserver {
    return defined(this.#servers[0], 'a started apiserver')
  }

  /** By the names that Skedia gives its processes. */
  pids(): ReadonlyMap<string, number> {
    return new Map([
      ...this.#memberIndexes().map((index) => [`m${index + 1}`, this.#etcd.pid(index)] as const),
      ...this.#servers.map(({ pid }, index) => [`a${index + 1}`, pid] as const),
      ...[...this.#leaders].map(([name, child]) => [name, pidOf(child)] as const),
    ])
  }

  /** Starts etcd and the apiservers, and waits until they are ready. Call `close` even if this fails. */
  async start(): Promise<void> {
    const { binary, ports, members, flags, keys = await createServerKeys() } = this.#options
    const etcdUrls = this.#memberIndexes().map((index) => this.#etcd.clientUrl(index))
    this.#keys = keys
    this.#servers = ports.map(
      (port, index) =>
        new KubeApiserver(this.#platform, { binary, dir: this.#dirOf(index), port, etcdUrls, flags, keys }),
    )
    await this.#etcd.start(members)
    await Promise.all(this.#servers.map((server) => server.start()))
  }

  /** Starts one replica for each apiserver. */
  async launch(kind: UpstreamLeader, ...flags: readonly string[]): Promise<void> {
    const { authority } = defined(this.#keys, 'the keys of a started control plane')
    const client = await issueCertificate(authority, {
      commonName: `system:kube-${kind}`,
      usages: ['client'],
      days: 1,
    })
    for (const [index, server] of this.#servers.entries()) {
      const name = `${kind[0]}${index + 1}`
      const directory = this.#dirOf(index)
      const managerFlags = [
        '--use-service-account-credentials',
        `--root-ca-file=${directory}/ca.crt`,
        `--service-account-private-key-file=${directory}/tokens.key`,
        `--flex-volume-plugin-dir=${directory}/plugins`,
      ]
      const args = [
        `--kubeconfig=${server.writeKubeconfig(`${name}.conf`, client)}`,
        ...upstreamLeaderFlags,
        ...(kind === 'scheduler' ? [] : managerFlags),
        ...flags,
      ]
      this.#leaders.set(
        name,
        startChild({ path: `${dirname(this.#options.binary)}/kube-${kind}`, args, name, directory }),
      )
    }
  }

  /**
   * Starts all programs, and waits for what `skedia up` waits for: both leaders, and the first controller.
   */
  async startAll(timeoutMs: number): Promise<void> {
    await this.start()
    await Promise.all(leaders.map((kind) => this.launch(kind)))
    const paths = [
      ...leaders.map((kind) => `/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-${kind}`),
      '/api/v1/namespaces/default/serviceaccounts/default',
    ]
    for (const path of paths) {
      const exists = async (): Promise<boolean> => (await this.server.request('GET', path)).status === 200
      await pollUntil(`Kubernetes creates ${path}`, exists, { timeoutMs, everyMs: 100 })
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#leaders.values()].map((child) => end(child)))
    await Promise.all(this.#servers.map((server) => server.close()))
    await this.#etcd.close()
  }

  #memberIndexes(): readonly number[] {
    return Array.from({ length: this.#options.members }, (_, index) => index)
  }

  #dirOf(index: number): string {
    return index === 0 ? this.#options.dir : `${this.#options.dir}-${index + 1}`
  }
}
