/**
 * Calls DRA drivers to prepare a pod's ResourceClaims before it starts, and to release each claim when the
 * last pod on this node is done with it. A claim is recorded before its driver is called, so a crash leaks
 * nothing.
 */
import { resourceClaimNameOf } from '../../lib/api/resource/pod-claims.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import type { Container } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { readState, writeDurableState } from '../state/state-files.ts'
import type { DeviceGrant, PreparedDevice } from './messages.ts'

export interface ClaimReference {
  readonly namespace: string
  readonly name: string
  readonly uid: string
}

/** `prepare` and `unprepare` are idempotent. */
export interface DeviceDriver {
  prepare(claim: ClaimReference, signal: AbortSignal): Promise<readonly PreparedDevice[]>
  unprepare(claim: ClaimReference, signal: AbortSignal): Promise<void>
  /** Undefined unless the driver has reported it recently. */
  healthOf?(device: PreparedDevice): DeviceHealth | undefined
}

export interface DeviceHealth {
  readonly health: string
  readonly message?: string | undefined
}

export type ClaimedDevice = PreparedDevice & { readonly driver: string }

/** One entry of a container's `resources.claims`. */
export interface ContainerClaim {
  readonly name: string
  readonly request: string | undefined
  readonly claim: ClaimReference
  readonly devices: readonly ClaimedDevice[]
}

export class ClaimError extends Error {
  override readonly name = 'ClaimError'
}

/** One pod's use of a claim. */
interface Use {
  readonly podUid: string
  readonly claim: ClaimReference
  readonly drivers: readonly string[]
  /** Absent until every driver has answered. */
  readonly devices?: readonly ClaimedDevice[]
}

export interface ClaimedDevicesOptions {
  readonly client: ComponentClient
  readonly driver: (name: string) => DeviceDriver | undefined
  /** The file that records the claims. Simulated nodes have none. */
  readonly checkpoint: { readonly files: Files; readonly path: string } | undefined
}

export class ClaimedDevices {
  readonly #options: ClaimedDevicesOptions
  /** Keeps one pod from releasing a claim while another prepares it. */
  readonly #turn = new Semaphore(1)
  #uses: readonly Use[] = []

  constructor(options: ClaimedDevicesOptions) {
    this.#options = options
    const { checkpoint } = options
    if (checkpoint) this.#uses = readState<readonly Use[]>(checkpoint.files, checkpoint.path) ?? []
  }

  /** The pods that have not released their claims. */
  listPods(): readonly string[] {
    return this.#uses.map(({ podUid }) => podUid)
  }

  /**
   * For a new sandbox. The drivers are always asked, because a reboot undoes their work.
   * @throws ClaimError
   */
  async prepare(pod: KubeletPod, signal: AbortSignal): Promise<void> {
    for (const entry of pod.spec.resourceClaims ?? []) {
      const name = resourceClaimNameOf(pod, entry)
      if (name === undefined)
        throw new ClaimError(`the ResourceClaim for "${entry.name}" has not been created`)
      if (name === null) continue
      await this.#turn
        .run(() => this.#prepare(pod, name, signal), signal)
        .catch((error: unknown) => {
          throw new ClaimError(`ResourceClaim ${name}: ${messageOf(error)}`, { cause: error })
        })
    }
  }

  /** The prepared devices of the claims and requests that a container names. */
  claimsOf(pod: KubeletPod, container: Container): readonly ContainerClaim[] {
    return (container.resources?.claims ?? [])
      .map(({ name, request }) => {
        const entry = pod.spec.resourceClaims?.find((one) => one.name === name)
        const claimName = entry && resourceClaimNameOf(pod, entry)
        const use = this.#uses.find(
          ({ podUid, claim }) => podUid === pod.metadata.uid && claim.name === claimName,
        )
        const devices = (use?.devices ?? []).filter(
          ({ requestNames: served = [] }) =>
            !request || served.length === 0 || served.some((one) => one.split('/')[0] === request),
        )
        return use && devices.length > 0 ? { name, request, claim: use.claim, devices } : undefined
      })
      .filter(isDefined)
  }

  grantOf(pod: KubeletPod, container: Container): DeviceGrant {
    const names = this.claimsOf(pod, container).flatMap(({ devices }) =>
      devices.flatMap(({ cdiDeviceIds = [] }) => cdiDeviceIds),
    )
    return { cdiDevices: [...new Set(names)].map((name) => ({ name })) }
  }

  healthOf(device: ClaimedDevice): DeviceHealth {
    return this.#options.driver(device.driver)?.healthOf?.(device) ?? { health: 'Unknown' }
  }

  /** @throws Error if a driver fails or is missing, in which case the pod keeps its claim */
  async release(podUid: string, signal: AbortSignal): Promise<void> {
    for (const use of this.#uses.filter((one) => one.podUid === podUid))
      await this.#turn.run(async () => {
        const others = this.#uses.filter((one) => one !== use)
        if (!others.some(({ claim }) => claim.uid === use.claim.uid))
          for (const name of use.drivers) await this.#driver(name).unprepare(use.claim, signal)
        this.#save(others)
      }, signal)
  }

  async #prepare(pod: KubeletPod, name: string, signal: AbortSignal): Promise<void> {
    const { namespace, uid: podUid } = pod.metadata
    const { metadata, status } = await this.#options.client
      .resource(resourceClaims, namespace)
      .get(name, { signal })
    if (!status.reservedFor?.some(({ uid }) => uid === podUid))
      throw new Error('it is not reserved for this pod')
    const claim = { namespace, name, uid: metadata.uid }
    const drivers = [...new Set(status.allocation?.devices?.results?.map(({ driver }) => driver))]
    // Look up the drivers before recording the claim. If a driver never registers, the pod then has nothing
    // to release, and can be deleted.
    const registered = drivers.map((driver) => [driver, this.#driver(driver)] as const)
    const others = this.#uses.filter((use) => use.podUid !== podUid || use.claim.uid !== claim.uid)
    this.#save([...others, { podUid, claim, drivers }])
    const devices: ClaimedDevice[] = []
    for (const [driver, plugin] of registered)
      for (const device of await plugin.prepare(claim, signal)) devices.push({ ...device, driver })
    this.#save([...others, { podUid, claim, drivers, devices }])
  }

  #driver(name: string): DeviceDriver {
    const driver = this.#options.driver(name)
    if (driver === undefined) throw new Error(`DRA driver ${name} is not registered on this node`)
    return driver
  }

  #save(uses: readonly Use[]): void {
    const { checkpoint } = this.#options
    if (checkpoint) writeDurableState(checkpoint.files, checkpoint.path, uses)
    this.#uses = uses
  }
}
