/**
 * An in-memory `NodeHost`, for `--fake-nodes`, for machines that cannot run containers, and for the
 * simulation. It runs no processes, and it outlives the kubelets that use it.
 */
import type { Clock } from '../../../lib/platform/clock.ts'
import type { SimulatedPodFaults } from '../../../lib/platform/simulated-pod-faults.ts'
import { NetworkError } from '../../../lib/platform/network.ts'
import { type Image, ImageError, type ImageService } from '../../images/image-service.ts'
import { formatReference, parseReference } from '../../images/reference.ts'
import type { PodConnection, PodNetwork, PodSandbox, SandboxRequest } from '../../network/pod-network.ts'
import type { MachineFacts, MachineUsage, NodeHost, PodCheckpoints } from '../../host/node-host.ts'
import type { KubeletPod } from '../../pods/pod.ts'
import type { StorageHost } from '../../volumes/storage-host.ts'
import type { VolumeHost } from '../../volumes/volume-host.ts'
import { FakeRuntime } from './fake-runtime.ts'
import type { DefaultAnnotations } from './pod-script.ts'

export interface FakeNodeHostOptions {
  /** Pod addresses are allocated from this range, starting at .2. */
  readonly podCidr: string
  readonly facts?: Partial<MachineFacts> | undefined
  /** Overrides the usage of an idle machine. Called for every reading. */
  readonly usage?: (() => Partial<MachineUsage>) | undefined
  /** How long a container takes to exit after SIGTERM; default 50 ms. */
  readonly terminateMs?: number | undefined
  readonly defaultAnnotations?: DefaultAnnotations | undefined
}

export interface FakeNodeHost extends NodeHost {
  /** Simulates a power failure: containers and sandboxes are lost, data on disk is kept. */
  crash(): void
  readonly podFaults: SimulatedPodFaults
}

const gibibyte = 1024 ** 3

export function createFakeNodeHost(
  platform: { readonly clock: Clock },
  options: FakeNodeHostOptions,
): FakeNodeHost {
  const { clock } = platform
  const runtime = new FakeRuntime({
    clock,
    createMs: 20,
    terminateMs: options.terminateMs ?? 50,
    defaultAnnotations: options.defaultAnnotations,
  })
  const network = new FakeNetwork(clock, options.podCidr)
  return {
    runtime,
    network,
    images: new FakeImages(),
    volumes: createFakeVolumes(),
    storage: fakeStorage,
    csi: undefined,
    checkpoints: createMemoryCheckpoints(),
    facts: async () => ({
      cpuMillis: 4000,
      memoryBytes: 8 * gibibyte,
      hugePages: [gibibyte, 2 * 1024 ** 2].map((pageBytes) => ({ pageBytes, count: 0 })),
      ephemeralStorageBytes: 100 * gibibyte,
      architecture: 'amd64',
      operatingSystem: 'linux',
      kernelVersion: 'simulated',
      osImage: 'Skedia simulated node',
      machineId: '',
      bootId: '',
      systemUuid: '',
      hasAppArmor: false,
      ...options.facts,
    }),
    usage: async () => ({
      cpuNanoseconds: 0,
      memoryAvailableBytes: 6 * gibibyte,
      diskAvailableBytes: 80 * gibibyte,
      diskCapacityBytes: 100 * gibibyte,
      filesAvailable: 1_000_000,
      filesCapacity: 1_000_000,
      processesAvailable: 30_000,
      processesCapacity: 32_768,
      ...options.usage?.(),
    }),
    resolvConf: () => '',
    hosts: () => '',
    ...podFaultsOf(runtime),
    crash: () => {
      runtime.crashAll()
      network.crash()
    },
  }
}

function podFaultsOf(runtime: FakeRuntime): Pick<FakeNodeHost, 'isPodHeld' | 'podFaults'> {
  let held: readonly string[] = []
  const containersOf = async (target: string) =>
    (await runtime.list()).filter((one) =>
      [one.podUid, `pod/${one.podNamespace}/${one.podName}`].includes(target),
    )
  return {
    isPodHeld: ({ metadata }) =>
      held.includes(metadata.uid) || held.includes(`pod/${metadata.namespace}/${metadata.name}`),
    podFaults: {
      kill: async (target) => {
        const own = await containersOf(target)
        return (await Promise.all(own.map(({ id }) => runtime.kill(id, 'SIGKILL')))).includes(true)
      },
      hold: (targets) => {
        held = targets
      },
      isRunning: async (target) => (await containersOf(target)).some(({ state }) => state !== 'exited'),
    },
  }
}

/** Every well-formed name is an image, except those that end in `missing` or `does-not-exist`. */
class FakeImages implements ImageService {
  readonly #images = new Map<string, Image>()

  async find(name: string): Promise<Image | undefined> {
    return this.#images.get(formatReference(parseReference(name)))
  }

  async pull(name: string): Promise<Image> {
    const reference = parseReference(name)
    const full = formatReference(reference)
    if (/(missing|does-not-exist)$/.test(reference.repository)) {
      throw new ImageError(
        'ErrImagePull',
        `failed to pull image "${full}": not found (simulated: names that end in "missing" do not exist)`,
      )
    }
    const image: Image = {
      id: `sha256:${hexOf(full)}`,
      names: [full],
      digests: [],
      sizeBytes: 1_000_000,
      config: {
        entrypoint: ['/simulated'],
        command: [],
        environment: [],
        // Not root, so that pods with runAsNonRoot and no runAsUser start.
        user: '65532',
        workingDirectory: '/',
        stopSignal: undefined,
        volumes: [],
      },
      layers: [],
    }
    this.#images.set(full, image)
    return image
  }

  async list(): Promise<readonly Image[]> {
    return [...this.#images.values()]
  }

  async remove(id: string): Promise<boolean> {
    for (const [name, image] of this.#images) if (image.id === id) this.#images.delete(name)
    return true
  }
}

/** A non-cryptographic hash in the format of a SHA-256 digest. */
function hexOf(text: string): string {
  let hash = 0x811c9dc5
  let digits = ''
  for (let round = 0; round < 8; round += 1) {
    for (const byte of new TextEncoder().encode(`${round}${text}`))
      hash = Math.imul(hash ^ byte, 0x01000193) >>> 0
    digits += hash.toString(16).padStart(8, '0')
  }
  return digits
}

class FakeNetwork implements PodNetwork {
  readonly #clock: Clock
  readonly #prefix: string
  readonly #sandboxes = new Map<string, PodSandbox>()
  #next = 2

  constructor(clock: Clock, podCidr: string) {
    this.#clock = clock
    this.#prefix = podCidr.split('.').slice(0, 3).join('.')
  }

  problem(): undefined {
    return undefined
  }

  async setUp(request: SandboxRequest): Promise<PodSandbox> {
    const sandbox: PodSandbox = {
      id: request.id,
      podUid: request.podUid,
      podNamespace: request.podNamespace,
      podName: request.podName,
      ip: request.usesHostNetwork ? '' : this.#freeAddress(),
      createdAtMs: this.#clock.wallMs(),
      isReady: true,
      namespaces: { usesHostIpc: request.usesHostIpc, usesHostPid: request.usesHostPid, runtimeHandler: '' },
    }
    this.#sandboxes.set(request.id, sandbox)
    return sandbox
  }

  async tearDown(sandboxId: string): Promise<void> {
    this.#sandboxes.delete(sandboxId)
  }

  async list(): Promise<readonly PodSandbox[]> {
    return [...this.#sandboxes.values()]
  }

  async get(): Promise<{ readonly status: number; readonly body: string }> {
    return { status: 200, body: 'simulated' }
  }

  async checkHealth(): Promise<void> {}

  /** TCP probes succeed like all other probes. Port forwarding, which sets `inside`, is refused. */
  async dial(target: Parameters<PodNetwork['dial']>[0]): Promise<PodConnection> {
    if (target.inside === undefined)
      return { read: async () => undefined, write: async () => {}, end: () => {}, cancel: () => {} }
    const message = `cannot connect to ${target.host}:${target.port}: the pod is simulated and runs no process`
    throw new NetworkError({ code: 'ECONNREFUSED', message, maybeDelivered: false })
  }

  /** See `FakeNodeHost.crash`. */
  crash(): void {
    for (const [id, sandbox] of this.#sandboxes) this.#sandboxes.set(id, { ...sandbox, isReady: false })
  }

  #freeAddress(): string {
    const used = new Set(Array.from(this.#sandboxes.values(), (sandbox) => sandbox.ip))
    for (let tries = 0; tries < 253; tries += 1) {
      const ip = `${this.#prefix}.${this.#next}`
      this.#next = this.#next >= 254 ? 2 : this.#next + 1
      if (!used.has(ip)) return ip
    }
    throw new Error(`no free address in ${this.#prefix}.0/24: all 253 are in use`)
  }
}

function createFakeVolumes(): VolumeHost {
  const pods = new Set<string>()
  const path = (podUid: string, name: string) => {
    pods.add(podUid)
    return `/simulated/${podUid}/${name}`
  }
  return {
    prepareDirectory: async ({ podUid, volume }) => path(podUid, volume),
    writeFiles: async ({ podUid, volume }) => path(podUid, volume),
    measure: async (paths) => paths.map(() => 0),
    find: async (podUid, volume) => (pods.has(podUid) ? path(podUid, volume) : undefined),
    checkHostPath: async () => {},
    viewOf: (path) => ({ source: path, inner: [] }),
    mountSubPath: async ({ volumePath, subPath }) => `${volumePath}/${subPath}`,
    readFile: () => undefined,
    mountImage: async (podUid, volume) => path(podUid, volume),
    mountedImages: () => [],
    writePodFile: async (podUid, name) => path(podUid, name),
    removePod: async (podUid) => {
      pods.delete(podUid)
    },
    listPods: async () => [...pods],
  }
}

const fakeStorage: StorageHost = {
  createVolumeDirectory: async (name) => `/simulated/volumes/${name}`,
  locateVolume: async (path) => path,
  removeVolume: async () => {},
  applyFsGroup: async () => {},
  hasFsGroup: () => true,
  remember: () => {},
}

/** Checkpoints that live as long as the fake machine. */
function createMemoryCheckpoints(): PodCheckpoints {
  const pods = new Map<string, KubeletPod>()
  const evicted = new Set<string>()
  return {
    list: async () => [...pods.keys()],
    load: async () => [...pods.values()],
    save: async (pod) => {
      pods.set(pod.metadata.uid, pod)
    },
    markEvicted: async (podUid) => {
      evicted.add(podUid)
    },
    isEvicted: (podUid) => evicted.has(podUid),
    remove: async (podUid) => {
      for (const records of [pods, evicted]) records.delete(podUid)
    },
  }
}
