/**
 * Allocates devices to containers. A device stays allocated until its pod finishes, across container and
 * kubelet restarts: each allocation is checkpointed before the container is created.
 */
import { parseQuantity, toWhole } from '../../lib/api/meta/quantity.ts'
import type { Container } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { ContainerConfigError } from '../containers/environment.ts'
import type { DeviceCounts } from '../node/node-object.ts'
import { initContainersOf } from '../pods/pod-model.ts'
import type { KubeletPlatform } from '../platform.ts'
import { readState, writeDurableState } from '../state/state-files.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { type DevicePlugin, DevicePlugins } from './device-plugins.ts'
import { type DeviceGrant, deviceMethods } from './messages.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

interface Assignment {
  readonly podUid: string
  readonly container: string
  readonly ids: readonly string[]
  /** True for a regular init container, whose devices the pod's later containers may reuse. */
  readonly isReusable: boolean
  readonly needsPreStart: boolean
  readonly grant: DeviceGrant
}

export interface ResourceDevices {
  readonly resource: string
  readonly ids: readonly string[]
}

interface DeviceRequest {
  readonly pod: KubeletPod
  readonly container: Container
  readonly resource: string
  readonly count: number
  readonly signal: AbortSignal
}

interface DeviceManagerOptions {
  readonly platform: Pick<KubeletPlatform, 'files' | 'log' | 'network'>
  readonly tasks: TaskGroup
  /** `<root-dir>/device-plugins` */
  readonly directory: string
  /** Whether a pod is on this node and has not finished. */
  readonly isActive: (podUid: string) => boolean
  /** `counts` may have changed. */
  readonly onChange: () => void
}

export class DeviceManager {
  readonly #options: DeviceManagerOptions
  readonly #plugins: DevicePlugins
  readonly #checkpoint: string
  /** By resource. The key remains after a plugin disconnects, so that the node reports a count of zero. */
  #assignments: ReadonlyMap<string, readonly Assignment[]> = new Map()
  /** The tail of each resource's allocation queue. */
  readonly #queues = new Map<string, Promise<unknown>>()

  constructor(options: DeviceManagerOptions) {
    this.#options = options
    this.#checkpoint = `${options.directory}/assignments.json`
    const onRegister = (resource: string) => this.#save(resource, this.#assignments.get(resource) ?? [])
    this.#plugins = new DevicePlugins({ ...options, onRegister })
  }

  /** Loads the checkpoint and starts accepting plugin registrations. */
  async start(): Promise<void> {
    const { files } = this.#options.platform
    this.#assignments = new Map(readState<[string, Assignment[]][]>(files, this.#checkpoint))
    await this.#plugins.start()
  }

  async close(): Promise<void> {
    await this.#plugins.close()
  }

  counts(): DeviceCounts {
    const by = (count: (plugin: DevicePlugin | undefined) => number | undefined) =>
      Object.fromEntries(
        [...this.#assignments.keys()].map((name) => [name, String(count(this.#plugins.get(name)) ?? 0)]),
      )
    return { capacity: by((plugin) => plugin?.count), allocatable: by((plugin) => plugin?.healthy.length) }
  }

  /** The healthy devices, by resource. */
  allocatable(): readonly ResourceDevices[] {
    return [...this.#assignments.keys()].map((resource) => ({
      resource,
      ids: this.#plugins.get(resource)?.healthy ?? [],
    }))
  }

  devicesOf(podUid: string, container: string): readonly ResourceDevices[] {
    return [...this.#assignments].flatMap(([resource, assignments]) =>
      assignments
        .filter((one) => one.podUid === podUid && one.container === container)
        .map(({ ids }) => ({ resource, ids })),
    )
  }

  /** The devices of a plugin that has disconnected count as unhealthy. */
  isHealthy(resource: string, id: string): boolean {
    return this.#plugins.get(resource)?.healthy.includes(id) === true
  }

  /**
   * Called before each container start. Returns an allocation for each device resource in its limits.
   * @throws ContainerConfigError
   */
  async prepare(pod: KubeletPod, container: Container, signal: AbortSignal): Promise<readonly DeviceGrant[]> {
    const grants: DeviceGrant[] = []
    for (const [resource, amount] of Object.entries(container.resources?.limits ?? {})) {
      const count = this.#assignments.has(resource) ? toWhole(parseQuantity(amount)) : 0
      if (count === 0) continue
      const assign = () => this.#assign({ pod, container, resource, count, signal })
      const turn = (this.#queues.get(resource) ?? Promise.resolve()).then(assign, assign)
      this.#queues.set(resource, turn)
      try {
        const { ids, needsPreStart, grant } = await turn
        if (needsPreStart)
          await this.#plugin(resource).client.call(deviceMethods.preStart, { ids }, { signal })
        grants.push(grant)
      } catch (error) {
        throw new ContainerConfigError(
          `cannot allocate ${count} of ${resource} to the container: ${messageOf(error)}`,
        )
      }
    }
    return grants
  }

  async #assign({ pod, container, resource, count, signal }: DeviceRequest): Promise<Assignment> {
    const podUid = pod.metadata.uid
    const held = (this.#assignments.get(resource) ?? []).filter((one) => this.#options.isActive(one.podUid))
    const known = held.find((one) => one.podUid === podUid && one.container === container.name)
    if (known !== undefined) return known
    const { client, healthy } = this.#plugin(resource)
    const isReusable = (one: Assignment) => one.podUid === podUid && one.isReusable
    const taken = new Set(held.filter((one) => !isReusable(one)).flatMap(({ ids }) => ids))
    const available = healthy.filter((id) => !taken.has(id))
    if (available.length < count) throw new Error(`${available.length} are healthy and free`)
    // The scheduler assumes that app containers reuse the devices of init containers.
    const mustInclude = available.filter((id) => held.some(({ ids }) => ids.includes(id))).slice(0, count)
    const options = await client.call(deviceMethods.options, {}, { signal })
    const preferenceRequest = { containers: [{ available, mustInclude, size: count }] }
    const preference = options.hasPreferences
      ? await client.call(deviceMethods.prefer, preferenceRequest, { signal })
      : {}
    const preferred = (preference.containers?.[0]?.ids ?? []).filter((id) => available.includes(id))
    const ids = [...new Set([...mustInclude, ...preferred, ...available])].slice(0, count)
    const response = await client.call(deviceMethods.allocate, { containers: [{ ids }] }, { signal })
    const [grant] = response.containers ?? []
    if (grant === undefined) throw new Error('its device plugin returned an empty Allocate response')
    const assignment = {
      podUid,
      container: container.name,
      ids,
      isReusable: !isSidecar(container) && initContainersOf(pod).some(({ name }) => name === container.name),
      needsPreStart: options.preStartRequired === true,
      grant,
    }
    this.#save(resource, [...held, assignment])
    return assignment
  }

  #plugin(resource: string): DevicePlugin {
    const plugin = this.#plugins.get(resource)
    if (plugin === undefined) throw new Error('its device plugin is not registered')
    return plugin
  }

  #save(resource: string, assignments: readonly Assignment[]): void {
    const next = new Map(this.#assignments).set(resource, assignments)
    writeDurableState(this.#options.platform.files, this.#checkpoint, [...next])
    this.#assignments = next
  }
}
