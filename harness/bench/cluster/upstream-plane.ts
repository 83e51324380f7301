/**
 * Kubernetes' own control plane in the shape of a default Skedia cluster: three etcd members, and two each of
 * kube-apiserver, kube-controller-manager and kube-scheduler. It takes over the certificates and ports of a
 * stopped Skedia cluster, so that the fake nodes run with the same command line on both.
 */
import type { ChildProcess } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { mallocEnvironment } from '../../../cluster/definition/memory-settings.ts'
import { end, pidOf, start, untilListening } from '../../processes/children.ts'
import { EtcdCluster } from '../store/etcd-cluster.ts'

export const upstreamPrograms = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const

/** Skedia's apiserver lets the fake nodes' certificate impersonate them. Kubernetes needs a policy for it. */
const fakeNodesPolicy = {
  apiVersion: 'abac.authorization.kubernetes.io/v1beta1',
  kind: 'Policy',
  spec: { group: 'system:simulated-nodes', apiGroup: '*', resource: '*', namespace: '*' },
}

interface UpstreamOptions {
  /** The directory of `upstreamPrograms`. */
  readonly binaries: string
  /** Of the stopped Skedia cluster. */
  readonly dir: string
  readonly fakeNodesCommand: readonly string[]
  readonly etcdPort: number
}

export class UpstreamPlane {
  readonly servers: readonly string[]
  readonly #options: UpstreamOptions
  readonly #etcd: EtcdCluster
  readonly #children = new Map<string, ChildProcess>()

  constructor(options: UpstreamOptions) {
    this.#options = options
    this.#etcd = new EtcdCluster({ directory: `${options.dir}/etcd`, basePort: options.etcdPort })
    this.servers = options.fakeNodesCommand.flatMap(
      (arg) => /^--master=(.*)/.exec(arg)?.[1]?.split(',') ?? [],
    )
  }

  /** By the names that Skedia gives its processes. */
  pids(): ReadonlyMap<string, number> {
    return new Map([
      ...this.#etcd.members.map(({ pid }, index) => [`m${index + 1}`, pid] as const),
      ...[...this.#children].map(([name, child]) => [name, pidOf(child)] as const),
    ])
  }

  async start(): Promise<void> {
    await this.#etcd.open()
    writeFileSync(`${this.#options.dir}/policy.jsonl`, JSON.stringify(fakeNodesPolicy))
    await Promise.all(this.servers.map((server, index) => this.#startReplica(server, index + 1)))
    this.#spawn('fake', this.#options.fakeNodesCommand)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => end(child)))
    await this.#etcd.close()
  }

  async #startReplica(server: string, number: number): Promise<void> {
    const { binaries, dir } = this.#options
    const pki = `${dir}/pki`
    const port = Number(new URL(server).port)
    const apiserver = this.#spawn(`a${number}`, [
      `${binaries}/kube-apiserver`,
      `--etcd-servers=${this.#etcd.members.map(({ clientPort }) => `http://127.0.0.1:${clientPort}`).join(',')}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      `--secure-port=${port}`,
      `--tls-cert-file=${pki}/apiserver.crt`,
      `--tls-private-key-file=${pki}/apiserver.key`,
      `--client-ca-file=${pki}/ca.crt`,
      `--service-account-key-file=${pki}/sa.pub`,
      `--service-account-signing-key-file=${pki}/sa.key`,
      '--service-account-issuer=https://kubernetes.default.svc.cluster.local',
      '--service-cluster-ip-range=10.96.0.0/16',
      '--authorization-mode=Node,RBAC,ABAC',
      `--authorization-policy-file=${dir}/policy.jsonl`,
      '--enable-admission-plugins=NodeRestriction',
    ])
    await untilListening(apiserver, port)
    const client = (name: string): readonly string[] => [
      `${binaries}/kube-${name}`,
      `--kubeconfig=${pki}/${name}.kubeconfig`,
      `--master=${server}`,
      '--secure-port=0',
      // The default rate limits would decide the result.
      '--kube-api-qps=1000',
      '--kube-api-burst=1000',
    ]
    this.#spawn(`s${number}`, client('scheduler'))
    this.#spawn(`c${number}`, [
      ...client('controller-manager'),
      `--root-ca-file=${pki}/ca.crt`,
      `--service-account-private-key-file=${pki}/sa.key`,
      '--use-service-account-credentials',
    ])
  }

  #spawn(name: string, [path = '', ...args]: readonly string[]): ChildProcess {
    const env = name === 'fake' ? mallocEnvironment('supervised') : {}
    const child = start({ path, args, env, name, directory: `${this.#options.dir}/upstream` })
    this.#children.set(name, child)
    return child
  }
}
