/**
 * Assembles and runs the kubelet.
 *
 * Startup completes once existing pods have been adopted; it does not wait for the apiserver. Closing the
 * kubelet leaves containers running.
 */
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { isMirrorPod } from '../lib/api/core/pod-conditions.ts'
import { services } from '../lib/api/core/service.ts'
import { defaultFeatures } from '../lib/api/features.ts'
import { ApiError, failedValidation } from '../lib/api/meta/status.ts'
import { networkPolicies } from '../lib/api/networking/network-policy.ts'
import type { Node, Service } from '../lib/api/persisted.ts'
import {
  createEventRecorder,
  createInformers,
  type EventRecorder,
  type Informers,
  type SharedInformer,
} from '../lib/client/index.ts'
import { AssertionFailed, messageOf } from '../lib/platform/assert.ts'
import { pollingClock, sleep } from '../lib/platform/clock.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import { type Listener, NetworkError } from '../lib/platform/network.ts'
import type { Component } from '../lib/platform/platform.ts'
import { TaskGroup } from '../lib/platform/async/tasks.ts'
import { Cleanups } from './state/cleanups.ts'
import { CsiRegistry } from './csi/csi-registry.ts'
import { CsiVolumes } from './csi/csi-volumes.ts'
import { ClaimedDevices } from './devices/claimed-devices.ts'
import { DeviceManager } from './devices/device-manager.ts'
import { DraPlugins } from './devices/dra-plugins.ts'
import { servePodResources } from './devices/pod-resources.ts'
import { devicesAnnotation, publishSimulatedDevices, simulatedDriver } from './devices/simulated-devices.ts'
import { EvictionManager } from './eviction/eviction-manager.ts'
import type { KubeletConfig } from './kubelet-config.ts'
import { runImageGc, runLeftoverRemoval } from './images/image-gc.ts'
import { NodeAgent } from './node/node-agent.ts'
import { allocatableOf, nodeCapacityOf } from './node/node-object.ts'
import type { MachineFacts, NodeHost } from './host/node-host.ts'
import { type NodeProblem, diskFailureOf, nodeProblems, obstacleOf } from './node/node-problems.ts'
import { PodManager } from './pods/pod-manager.ts'
import type { KubeletPod } from './pods/pod.ts'
import { KubeletMetrics } from './stats/kubelet-metrics.ts'
import { StatusManager } from './pods/status-manager.ts'
import { hasFeature, type RuntimeInfo } from './runtime/oci-runtime.ts'
import { HostProcesses } from './static/host-processes.ts'
import { isStaticPod } from './static/local-pod.ts'
import { MirrorPods } from './static/mirror-pods.ts'
import { StaticPods } from './static/static-pods.ts'
import { Stats } from './stats/stats.ts'
import { startServer } from './streaming/server.ts'
import { createConfigMapReader } from './volumes/config-map-reader.ts'
import { NodeStorage } from './volumes/node-storage.ts'
import type { WorkerContext } from './pods/worker-context.ts'
import type { KubeletPlatform } from './platform.ts'

/** How often manifests and the list of host processes are read. */
const filesPeriodMs = 1000
/** With neither source configured, the loop only removes orphaned mirror pods. */
const idlePeriodMs = 60_000
const hostPortsPeriodMs = 30_000
/**
 * A node that has just started or recovered loses its taints within this time, so a taint is reported as a
 * problem only after it.
 */
const obstacleGraceMs = 10_000

export interface Kubelet extends Component {
  /** The server's port; undefined if the server is disabled. */
  readonly port: number | undefined
  /** Whether the Node's status has been written since startup. */
  isRegistered(): boolean
  /**
   * Whether some pod's volumes still hold tokens and files from an earlier kubelet. A key rotation waits
   * until this is false.
   */
  hasStaleVolumes(): boolean
  /** What keeps this node from running a new pod, or from cleaning up after one. */
  problems(): readonly NodeProblem[]
  /** Set while the node's disk refuses writes, which makes the Node not Ready. */
  diskFailure(): string | undefined
}

/** @throws NetworkError if the port is in use; Error if the runtime is unreachable */
export async function startKubelet(
  platform: KubeletPlatform,
  config: KubeletConfig,
  host: NodeHost,
): Promise<Kubelet> {
  const [facts, runtime] = await Promise.all([host.facts(), host.runtime.info()])
  const kubelet = new RunningKubelet({ platform, config, host, facts, runtime })
  await kubelet.start()
  return kubelet
}

interface KubeletParts {
  readonly platform: KubeletPlatform
  readonly config: KubeletConfig
  readonly host: NodeHost
  readonly facts: MachineFacts
  readonly runtime: RuntimeInfo
}

class RunningKubelet implements Kubelet {
  readonly #parts: KubeletParts
  readonly #tasks: TaskGroup
  readonly #events: EventRecorder
  readonly #informers: Informers
  /**
   * Startup does not wait for these informers, because the apiservers of an earlier release do not let a
   * kubelet list NetworkPolicies.
   */
  readonly #policyInformers: Informers
  readonly #pods: SharedInformer<KubeletPod>
  readonly #services: SharedInformer<Service>
  readonly #status: StatusManager
  readonly #mirrors: MirrorPods
  readonly #agent: NodeAgent
  readonly #context: WorkerContext
  readonly #manager: PodManager
  readonly #eviction: EvictionManager
  readonly #drivers: CsiRegistry | undefined
  readonly #csiVolumes: CsiVolumes | undefined
  readonly #deviceDrivers: DraPlugins
  #server: Listener | undefined
  #podResources: Listener | undefined
  #subscription: { close(): void } | undefined
  #isRegistered = false
  #obstacle: { readonly text: string; readonly sinceMs: number } | undefined
  /** True once the informers have synced. */
  #mayStart = false

  constructor(parts: KubeletParts) {
    const { platform, config, host, runtime } = parts
    const { client } = config
    this.#parts = parts
    this.#tasks = new TaskGroup((error, name) =>
      error instanceof AssertionFailed
        ? platform.fatal(error)
        : platform.log.error('kubelet task failed', { task: name, error: messageOf(error) }),
    )
    const eventSource = { component: 'kubelet', host: config.nodeName }
    this.#events = createEventRecorder(platform, client, eventSource, config.shared?.eventCorrelator)
    this.#informers = createInformers(platform, client, this.#tasks)
    this.#policyInformers = createInformers(platform, client, this.#tasks)
    this.#pods = this.#informers.for(pods, { fieldSelector: `spec.nodeName=${config.nodeName}` })
    this.#services = (config.shared?.informers ?? this.#informers).for(services)
    const own = this.#informers.for(nodes, { fieldSelector: `metadata.name=${config.nodeName}` })
    this.#status = new StatusManager({
      client,
      clock: platform.clock,
      log: platform.log,
      pendingDelayMs: config.pendingStatusDelayMs,
    })
    this.#mirrors = new MirrorPods({ platform, client, informer: this.#pods, status: this.#status })
    this.#agent = new NodeAgent({
      platform,
      config,
      client,
      host,
      tasks: this.#tasks,
      port: () => this.port ?? 0,
      pressures: () => this.#eviction.pressures(),
      diskFailure: () => this.diskFailure(),
      devices: () => this.#context.devices?.counts(),
      volumesInUse: () => this.#context.storage.volumesInUse(),
      watched: () => own.orEmpty.list().find((node) => node.metadata.name === config.nodeName),
      onRegistered: () => {
        this.#isRegistered = true
        this.#drivers?.start()
        platform.log.info('node registered', { node: config.nodeName, runtime: runtime.version })
      },
    })
    const common = { platform, client, nodeName: config.nodeName, tasks: this.#tasks }
    this.#deviceDrivers = new DraPlugins({ ...common, onHealthChange: () => this.#manager.notify(undefined) })
    this.#drivers =
      host.csi && new CsiRegistry({ ...common, host: host.csi, deviceDrivers: this.#deviceDrivers })
    this.#csiVolumes =
      host.csi && this.#drivers && new CsiVolumes({ ...common, host: host.csi, registry: this.#drivers })
    own.onChange({
      add: (node) => this.#onNode(undefined, node),
      update: (old, node) => this.#onNode(old, node),
      delete: () => {
        platform.log.warn('the Node was deleted; it is registered again unless the kubelet stops')
        this.#agent.onNodeDeleted()
        this.#noteObstacle(undefined)
      },
    })
    const allocatable = allocatableOf(nodeCapacityOf(config, parts.facts))
    this.#context = this.#contextOf(allocatable)
    this.#manager = new PodManager({
      context: this.#context,
      status: this.#status,
      tasks: this.#tasks,
      node: () => this.#agent.node,
      fetchNode: (signal) => this.#agent.fetch(signal),
      allocatable,
      pressures: () => this.#eviction.pressures(),
    })
    this.#eviction = new EvictionManager(this.#context, this.#manager)
  }

  get port(): number | undefined {
    return this.#server?.address.port
  }

  isRegistered(): boolean {
    return this.#isRegistered
  }

  hasStaleVolumes(): boolean {
    const manager = this.#manager
    return (
      !this.#mayStart || manager.pods.some(({ metadata }) => manager.worker(metadata.uid)?.hasStaleVolumes)
    )
  }

  diskFailure(): string | undefined {
    return diskFailureOf(this.#context)
  }

  problems(): readonly NodeProblem[] {
    const { clock } = this.#parts.platform
    const isLasting = this.#obstacle && clock.monotonicMs() - this.#obstacle.sinceMs > obstacleGraceMs
    return nodeProblems(this.#context, {
      pressures: this.#eviction.states(),
      podFailures: this.#manager.pods
        .map(({ metadata }) => {
          const failure = this.#manager.worker(metadata.uid)?.nodeFailure
          return failure === undefined ? undefined : `pod ${metadata.namespace}/${metadata.name}: ${failure}`
        })
        .filter(isDefined),
      obstacle: isLasting && this.#context.mayStart() ? this.#obstacle?.text : undefined,
    })
  }

  async start(): Promise<void> {
    const { platform, config, host } = this.#parts
    const { port, hostProcessesFile } = config
    this.#noteObstacle(undefined)
    const hostProcesses =
      hostProcessesFile === undefined ? undefined : new HostProcesses(this.#context, hostProcessesFile)
    if (port !== undefined) {
      const stats = new Stats(this.#context, this.#manager)
      this.#tasks.run('stats', (signal) => stats.run(signal))
      this.#server = await startServer({
        context: this.#context,
        manager: this.#manager,
        port,
        tasks: this.#tasks,
        stats,
        hostProcesses,
      })
    }
    await this.#context.devices?.start()
    if (!this.#context.isSimulated) this.#podResources = await servePodResources(this.#context, this.#manager)
    await this.#manager.adopt()
    this.#subscription = host.runtime.subscribe((podUid) => this.#manager.notify(podUid))
    this.#followFiles(hostProcesses)
    const set = (pod: KubeletPod) => (isMirrorPod(pod) ? this.#mirrors.onMirror(pod) : this.#manager.set(pod))
    this.#pods.onChange({
      add: set,
      update: (_, pod) => set(pod),
      delete: (pod) => this.#manager.delete(pod),
    })
    this.#agent.start()
    if (host.network.restoreHostPorts) this.#tasks.run('host ports', (signal) => this.#keepHostPorts(signal))
    this.#tasks.run('eviction', (signal) => this.#eviction.run(signal))
    this.#tasks.run('image clean-up', (signal) => runImageGc(platform, host, config.evictionHard, signal))
    this.#tasks.run('image leftovers', (signal) => runLeftoverRemoval(platform, host, signal))
    this.#informers.start()
    this.#policyInformers.start()
    this.#tasks.run('first list', async (signal) => {
      await this.#informers.waitForSync(signal)
      await config.shared?.informers.waitForSync(signal)
      this.#mayStart = true
      this.#manager.synced(new Set(this.#pods.stale.list().map((pod) => pod.metadata.uid)))
    })
  }

  async close(): Promise<void> {
    this.#subscription?.close()
    await this.#server?.close()
    await this.#podResources?.close()
    await this.#manager.close()
    await this.#context.devices?.close()
    await this.#status.close()
    await this.#tasks.close()
    await this.#events.close()
  }

  async #keepHostPorts(signal: AbortSignal): Promise<void> {
    const { platform, host } = this.#parts
    for (; ; await sleep(pollingClock(platform.clock), hostPortsPeriodMs, signal))
      await host.network
        .restoreHostPorts?.()
        .catch((error: unknown) =>
          platform.log.warn('cannot verify the rules for hostPorts', { error: messageOf(error) }),
        )
  }

  /** Records why the scheduler avoids the Node, and since when. `node` is undefined if none is known. */
  #noteObstacle(node: Node | undefined): void {
    const text = obstacleOf(node)
    const sinceMs = this.#obstacle?.sinceMs ?? this.#parts.platform.clock.monotonicMs()
    this.#obstacle = text === undefined ? undefined : { text, sinceMs }
  }

  #onNode(old: Node | undefined, node: Node): void {
    this.#noteObstacle(node)
    const isNew = old?.metadata.uid !== node.metadata.uid
    if (isNew) this.#drivers?.republish()
    const before = (isNew ? undefined : old)?.metadata.annotations?.[devicesAnnotation]
    const after = node?.metadata.annotations?.[devicesAnnotation]
    if (!this.#context.isSimulated || before === after) return
    this.#tasks.run('simulated devices', async (signal) => {
      for (; ; await sleep(this.#parts.platform.clock, filesPeriodMs, signal)) {
        try {
          return await publishSimulatedDevices(this.#context.client, this.#agent.node ?? node, signal)
        } catch (error) {
          if (isWorthRetrying(error)) continue
          return this.#events.event(
            node,
            'Warning',
            'InvalidSimulatedDevices',
            `${devicesAnnotation}: ${messageOf(error)}`,
          )
        }
      }
    })
  }

  /** Manifests and mirror pods have separate tasks, so an unreachable apiserver cannot delay static pods. */
  #followFiles(hostProcesses: HostProcesses | undefined): void {
    const { podManifestPath: path } = this.#parts.config
    const staticPods = path === undefined ? undefined : new StaticPods(this.#context, this.#manager, path)
    if (staticPods === undefined)
      for (const pod of this.#manager.pods.filter(isStaticPod)) this.#manager.delete(pod)
    const sources = [staticPods, hostProcesses].filter((source) => source !== undefined)
    const { log } = this.#parts.platform
    const clock = pollingClock(this.#parts.platform.clock, sources.length > 0 ? idlePeriodMs : undefined)
    const periodMs = sources.length > 0 ? filesPeriodMs : idlePeriodMs
    let hasSynced = false
    this.#tasks.run('pods from files', async (signal) => {
      for (let problem = ''; ; await sleep(clock, periodMs, signal)) {
        try {
          this.#mirrors.set((await Promise.all(sources.map((source) => source.sync()))).flat())
          hasSynced = true
          problem = ''
        } catch (error) {
          if (problem !== messageOf(error))
            log.error('failed to read static pods', { error: messageOf(error) })
          problem = messageOf(error)
        }
      }
    })
    this.#tasks.run('mirror pods', async (signal) => {
      await this.#informers.waitForSync(signal)
      for (;;) {
        // Sleeping first keeps these writes from slowing down cluster startup.
        await sleep(clock, periodMs, signal)
        const { node } = this.#agent
        if (hasSynced && node !== undefined) await this.#mirrors.sync(node, signal)
      }
    })
  }

  #contextOf(allocatable: Readonly<Record<string, string>>): WorkerContext {
    const { platform, config, host, facts, runtime } = this.#parts
    const proxy = config.networkPolicyAddress
    const hostIPs = [config.address, config.otherAddress].filter((ip) => ip !== undefined)
    const common = { client: config.client, crypto: platform.crypto, nodeName: config.nodeName }
    return {
      platform,
      config,
      features: config.features ?? defaultFeatures,
      host,
      client: config.client,
      readConfigMap: createConfigMapReader(
        platform.clock,
        config.client,
        this.#tasks.signal,
        config.shared?.rootCaReads,
      ),
      storage: new NodeStorage({
        ...common,
        clock: platform.clock,
        rootDir: config.rootDir,
        host: host.storage,
        volumes: host.volumes,
        csi: this.#csiVolumes,
      }),
      devices: runtime.isReal
        ? new DeviceManager({
            platform,
            tasks: this.#tasks,
            directory: `${config.rootDir}/device-plugins`,
            isActive: (podUid) => this.#manager.worker(podUid)?.isFinished === false,
            onChange: () => {
              this.#agent.notify()
              this.#manager.notify(undefined)
            },
          })
        : undefined,
      claims: new ClaimedDevices({
        client: config.client,
        driver: (name) => (runtime.isReal ? this.#deviceDrivers.get(name) : simulatedDriver),
        checkpoint: runtime.isReal
          ? { files: platform.files, path: `${config.rootDir}/claims.json` }
          : undefined,
      }),
      cleanups: new Cleanups(platform, this.#tasks),
      metrics: new KubeletMetrics(platform),
      events: this.#events,
      isSimulated: !runtime.isReal,
      nodeMemoryBytes: facts.memoryBytes,
      hugePages: facts.hugePages,
      hasAppArmor: facts.hasAppArmor,
      hasRecursiveReadOnly: hasFeature(runtime, 'recursiveReadOnlyMounts'),
      mayStart: () => this.#mayStart,
      services: () => this.#services.orEmpty.list(),
      networkPolicies: proxy && { proxy, informer: this.#policyInformers.for(networkPolicies) },
      facts: (sandbox) => ({
        podIPs:
          sandbox?.ip === '' ? hostIPs : [sandbox?.ip, sandbox?.otherIp].filter((ip) => ip !== undefined),
        hostIPs,
        nodeName: config.nodeName,
        allocatable,
      }),
      report: (pod, next, isFinished) => {
        if (isStaticPod(pod)) this.#mirrors.report(pod, next)
        else if (!this.#manager.isGone(pod.metadata.uid)) this.#status.set(pod, next, isFinished)
      },
    }
  }
}

function isWorthRetrying(error: unknown): boolean {
  return error instanceof NetworkError || (error instanceof ApiError && !failedValidation(error))
}
