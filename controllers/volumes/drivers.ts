/**
 * The storage driver interface. Drivers run on nodes and are called through the kubelet
 * (`lib/api/storage/csi-calls.ts`), so the controller-manager needs no direct connection to them.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { isPodActive } from '../../lib/api/core/pod-conditions.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import { type CsiCall, type CsiCalls, type CsiMethod, storagePath } from '../../lib/api/storage/csi-calls.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import type { Node, PersistentVolume, PersistentVolumeClaim, StorageClass } from '../../lib/api/persisted.ts'
import type { PersistentVolumeSpec } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { ReconcileContext, ControllerSetup } from '../framework/controller.ts'

export interface ProvisionRequest {
  /** The volume's name, which is stable across retries. */
  readonly name: string
  readonly claim: PersistentVolumeClaim
  readonly storageClass: StorageClass
  /** The node that the scheduler selected; undefined for Immediate binding. */
  readonly node: Node | undefined
}

/** The driver's part of the PV spec: the source, the node affinity and possibly a larger capacity. */
export type ProvisionedSpec = Partial<PersistentVolumeSpec>

export interface Expanded {
  readonly sizeBytes: number
  /** Whether the kubelet must also expand the filesystem. */
  readonly needsNode: boolean
}

/**
 * All methods except `refusal` can throw ApiError or NetworkError, or NoControllerService if an external
 * sidecar is responsible.
 */
export interface StorageDriver {
  /** Why the driver cannot provision this PVC, if it cannot. */
  readonly refusal: (request: ProvisionRequest) => string | undefined
  /** Idempotent by name. */
  readonly create: (request: ProvisionRequest) => Promise<ProvisionedSpec>
  /** Whether choosing another node could avoid this error of `create`. Default: true. */
  readonly blamesNode?: (request: ProvisionRequest, error: unknown) => boolean
  /** Makes the volume at least this large. Idempotent. */
  readonly expand: (volume: PersistentVolume, sizeBytes: number) => Promise<Expanded>
  /** Idempotent. */
  readonly remove: (volume: PersistentVolume) => Promise<void>
}

/** An external sidecar is responsible: the driver has its own, or no node serves its controller service. */
export class NoControllerService extends Error {
  constructor(driver: string) {
    super(`no node offers the controller service of storage driver ${driver}`)
    this.name = 'NoControllerService'
  }
}

/** The timeout is long, because a driver may have to format a disk. */
const callTimeoutMs = 120_000

/** Calls a driver through a node's kubelet. @throws ApiError, NetworkError */
export async function callDriver<M extends CsiMethod>(
  context: ReconcileContext,
  nodeName: string,
  call: CsiCall<M>,
): Promise<CsiCalls[M]['response']> {
  const options = { timeoutMs: callTimeoutMs }
  const response = await context.post(nodes, { name: nodeName, subresource: storagePath }, call, options)
  return trusted<CsiCalls[M]['response']>(response ?? {})
}

/** The nodes that have a driver, `preferred` first. */
export function nodesWithDriver(
  context: ReconcileContext,
  driver: string,
  preferred: string | undefined,
): readonly string[] {
  const names = context
    .read(csiNodes)
    .list()
    .filter(({ spec }) => spec.drivers.some(({ name }) => name === driver))
    .map(({ metadata }) => metadata.name)
    .sort()
  return [...names.filter((name) => name === preferred), ...names.filter((name) => name !== preferred)]
}

const sidecars: Readonly<Record<CsiMethod, string>> = {
  CreateVolume: 'csi-provisioner',
  DeleteVolume: 'csi-provisioner',
  GetCapacity: 'csi-provisioner',
  ControllerGetCapabilities: 'csi-attacher',
  ControllerPublishVolume: 'csi-attacher',
  ControllerUnpublishVolume: 'csi-attacher',
  ControllerExpandVolume: 'csi-resizer',
  ControllerModifyVolume: 'csi-resizer',
}
const sidecarIndex = 'csi-sidecar'

/** Declares the caches that tell where a driver runs. */
export function watchDrivers(setup: ControllerSetup): void {
  setup.watch(csiNodes)
  setup
    .watch(pods)
    .addIndex(sidecarIndex, ({ spec }) =>
      spec.containers
        .map(({ image }) => /(csi-(?:provisioner|attacher|resizer))(?:[:@]|$)/.exec(image)?.[1])
        .filter(isDefined),
    )
}

/**
 * Whether the driver runs its own sidecar for `method`. Nothing in the API links a sidecar to its driver, so
 * this looks for a sidecar whose pod spec mentions the driver's name, as in the path of its socket.
 */
export function hasOwnSidecar(context: ReconcileContext, driver: string, method: CsiMethod): boolean {
  return context
    .read(pods)
    .only(isPodActive)
    .byIndex(sidecarIndex, sidecars[method])
    .some(
      (pod) =>
        isPodActive(pod) &&
        JSON.stringify(pod.spec)
          .split(/[^\w.-]+/)
          .includes(driver),
    )
}

/**
 * Calls a driver's controller service, trying each node: only some may serve it, and some may be down.
 * @throws the driver's error; NoControllerService
 */
export async function callAnywhere<M extends CsiMethod>(
  context: ReconcileContext,
  call: CsiCall<M>,
  preferred?: string,
): Promise<CsiCalls[M]['response']> {
  if (hasOwnSidecar(context, call.driver, call.method)) throw new NoControllerService(call.driver)
  let lastError: unknown
  for (const nodeName of nodesWithDriver(context, call.driver, preferred)) {
    try {
      return await callDriver(context, nodeName, call)
    } catch (error) {
      if (error instanceof NetworkError && !context.signal.aborted) lastError = error
      else if (!isNotFound(error)) throw error
    }
  }
  throw lastError ?? new NoControllerService(call.driver)
}
