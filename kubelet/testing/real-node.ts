/** A kubelet with real containers and an in-memory API, for kernel tests. Needs root. */
import { mkdtempSync } from 'node:fs'
import { pods } from '../../lib/api/core/pod.ts'
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import type { Container, ContainerStateTerminated, PodSpec } from '../../lib/api/types.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { assert } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { unmountUnder } from '../../lib/platform/host/mounts.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { type Kubelet, type NodeHost, startKubelet } from '../index.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { podWithSpec } from './pod-fixtures.ts'

const waitMsMax = 60_000

export const script = (text: string): Partial<Container> => ({ command: ['sh', '-c', text] })

export class RealNode<Host extends NodeHost = NodeHost> {
  readonly platform = createNodePlatform({ component: 'test', logLevel: 'error' })
  readonly api = new TestApi(this.platform.clock)
  readonly pods = this.api.client.resource(pods, 'default')
  /** Kept short because of the length limit of Unix socket paths. */
  readonly dir = mkdtempSync('/tmp/skedia-node-')
  readonly machine = {
    nodeName: 'n1',
    rootDir: `${this.dir}/n1`,
    hostProcessesFile: `${this.dir}/processes.json`,
    logDir: `${this.dir}/log`,
    podCidr: `10.251.${this.platform.processes.pid % 250}.0/24`,
    bridge: `skt${this.platform.processes.pid % 100_000}`,
    cgroupRoot: `/skedia-test-${this.platform.processes.pid}`,
  }
  readonly #openHost: () => Promise<Host>
  #running: { readonly host: Host; readonly kubelet: Kubelet; readonly tls: TlsIdentity } | undefined

  constructor(openHost: () => Promise<Host>) {
    this.#openHost = openHost
  }

  get host(): Host {
    assert(this.#running !== undefined, 'the node has not been started')
    return this.#running.host
  }

  async start(): Promise<void> {
    const host = await this.#openHost()
    const ca = await createCa({ commonName: 'test' })
    const issued = await issueCertificate(ca, {
      commonName: 'test',
      organizations: ['system:masters'],
      dnsNames: ['n1'],
      ipAddresses: ['127.0.0.1'],
      usages: ['server', 'client'],
      days: 1,
    })
    const tls = { ...issued, certificateAuthority: ca.certificate }
    // A hugetlbfs volume can be mounted even if no huge pages are reserved.
    const config = { ...this.machine, address: '127.0.0.1', port: 0, capacity: { 'hugepages-2Mi': '4Mi' } }
    const kubelet = await startKubelet(
      this.platform,
      { ...config, client: this.api.client, serverTls: tls },
      host,
    )
    this.#running = { host, kubelet, tls }
  }

  /** Stops the kubelet. Containers keep running. */
  async stop(): Promise<void> {
    await this.#running?.kubelet.close()
    await this.#running?.host.runtime.close()
    this.#running = undefined
  }

  /** Removes the bridge, cgroups and directory. Call `stop` first. */
  async remove(): Promise<void> {
    const { bridge, cgroupRoot } = this.machine
    await this.shell(
      `ip link delete ${bridge}; find /sys/fs/cgroup/*${cgroupRoot} /sys/fs/cgroup${cgroupRoot} -depth -type d -exec rmdir {} +`,
    )
    await unmountUnder(this.platform, this.dir)
    this.platform.files.removeTree(this.dir)
  }

  async until<T>(what: string, poll: () => Promise<T | false | undefined>): Promise<T> {
    const { clock } = this.platform
    const endMs = clock.monotonicMs() + waitMsMax
    while (clock.monotonicMs() < endMs) {
      const found = await poll()
      if (found !== undefined && found !== false) return found
      await sleep(clock, 20)
    }
    const statuses = (await this.pods.list()).items.map(({ metadata, status }) => [
      metadata.name,
      status.reason,
      status.containerStatuses?.map(({ state }) => state),
    ])
    throw new Error(`timed out waiting for ${what}: ${JSON.stringify(statuses)}`)
  }

  untilPod(name: string, what: string, holds: (pod: KubeletPod) => boolean): Promise<KubeletPod> {
    return this.until(`pod ${name} ${what}`, async () => {
      const pod = await this.pods.get(name)
      return holds(pod) && pod
    })
  }

  async create(name: string, spec: Partial<PodSpec>): Promise<void> {
    this.api.set(
      pods,
      podWithSpec({ restartPolicy: 'Never', terminationGracePeriodSeconds: 2, ...spec }, name),
    )
  }

  /** Waits for the pod to finish and returns its first container's terminated state. */
  async endOf(name: string): Promise<ContainerStateTerminated | undefined> {
    return (await this.untilPod(name, 'to end', isPodTerminal)).status?.containerStatuses?.[0]?.state
      ?.terminated
  }

  async idOf(pod: string, container = 'c'): Promise<string> {
    return (
      (await this.host.runtime.list(`uid-${pod}`)).findLast(
        ({ containerName }) => containerName === container,
      )?.id ?? ''
    )
  }

  /** The raw CRI-format log. */
  async logOf(pod: string, container = 'c'): Promise<string> {
    const log = this.host.runtime.openLog(await this.idOf(pod, container))
    const bytes = log.read(0, 100_000)
    log.close()
    return new TextDecoder().decode(bytes)
  }

  async linesOf(pod: string): Promise<readonly string[]> {
    return (await this.logOf(pod))
      .trimEnd()
      .split('\n')
      .map((line) => line.split(' ').slice(3).join(' '))
  }

  /** Opens a WebSocket to the kubelet, sends `frames`, and returns the raw frames or an error's body. */
  async stream(path: string, frames: readonly Uint8Array[] = []): Promise<string> {
    const client = this.platform.network.httpClient({ tls: this.#running?.tls, connectTimeoutMs: waitMsMax })
    const headers = {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': btoa('sixteen byte key'),
      'sec-websocket-protocol': 'v4.channel.k8s.io, binary.k8s.io',
    }
    const response = await client.upgrade({
      method: 'GET',
      url: `https://127.0.0.1:${this.#running?.kubelet.port}${path}`,
      headers,
    })
    if ('connection' in response) for (const frame of frames) await response.connection.write(frame)
    const source = 'connection' in response ? response.connection : response.body
    let text = ''
    for (let bytes = await source.read(); bytes !== undefined; bytes = await source.read())
      text += new TextDecoder().decode(bytes)
    source.cancel()
    client.close()
    return text
  }

  async deletePod(name: string, gracePeriodSeconds: number): Promise<void> {
    await this.pods.delete(name, { gracePeriodSeconds })
    await this.until(`pod ${name} to be gone`, async () =>
      (await this.pods.list()).items.every((pod) => pod.metadata.name !== name),
    )
  }

  async shell(command: string): Promise<string> {
    const { stdout } = await this.platform.processes.run({
      command: 'sh',
      args: ['-c', command],
      timeoutMs: waitMsMax,
      allowFailure: true,
    })
    return stdout.trim()
  }
}
