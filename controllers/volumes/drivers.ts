/**
 * What makes, grows and removes the storage behind volumes. Drivers live on nodes; a driver is called through
 * the kubelet of a node that has it (`api/storage/csi-calls.ts`), so the controller manager needs no way to
 * them of its own.
 */
import { nodes } from '../../api/core/node.ts'
import { trusted } from '../../api/meta/json.ts'
import { isNotFound } from '../../api/meta/status.ts'
import { type CsiCall, type CsiCalls, type CsiMethod, storagePath } from '../../api/storage/csi-calls.ts'
import { csiNodes } from '../../api/storage/csi-node.ts'
import type { Node, PersistentVolume, PersistentVolumeClaim, StorageClass } from '../../api/persisted.ts'
import type { PersistentVolumeSpec } from '../../api/types.ts'
import type { ApiClient } from '../../client/index.ts'
import { NetworkError } from '../../platform/network.ts'
import type { ControllerContext } from '../framework/controller.ts'

export interface ProvisionRequest {
  /** The volume's name: the same for each try. */
  readonly name: string
  readonly claim: PersistentVolumeClaim
  readonly storageClass: StorageClass
  /** For which the scheduler wants it; undefined when it is made before any pod. */
  readonly node: Node | undefined
}

/** What a driver adds to a volume's spec: the source, which nodes reach it, perhaps a larger size. */
export type ProvisionedSpec = Partial<PersistentVolumeSpec>

export interface Expanded {
  readonly sizeBytes: number
  /** The node that mounts it has to do its part. */
  readonly needsNode: boolean
}

/**
 * Every call but `refusal`
 * @throws ApiError, NetworkError; NoControllerService where it is somebody else's work.
 */
export interface StorageDriver {
  /** Why it can never make a volume for this claim; undefined when it can. */
  readonly refusal: (request: ProvisionRequest) => string | undefined
  /** Idempotent by name. */
  readonly create: (request: ProvisionRequest, signal: AbortSignal) => Promise<ProvisionedSpec>
  /** Makes the volume at least this large. Idempotent. */
  readonly expand: (volume: PersistentVolume, sizeBytes: number, signal: AbortSignal) => Promise<Expanded>
  /** Idempotent. */
  readonly remove: (volume: PersistentVolume, signal: AbortSignal) => Promise<void>
}

/**
 * No node has the driver's controller service: what Kubernetes calls an external provisioner does the work.
 */
export class NoControllerService extends Error {
  constructor(driver: string) {
    super(`no node offers the controller service of storage driver ${driver}`)
    this.name = 'NoControllerService'
  }
}

/** A driver may have to format a disk. */
const callTimeoutMs = 120_000

/** One call to a driver by way of a node's kubelet. @throws ApiError, NetworkError */
export async function callDriver<M extends CsiMethod>(
  client: ApiClient,
  nodeName: string,
  call: CsiCall<M>,
  signal: AbortSignal,
): Promise<CsiCalls[M]['response']> {
  const options = { signal, timeoutMs: callTimeoutMs }
  const answer = await client.resource(nodes).createSubresource(nodeName, storagePath, call, options)
  return trusted<CsiCalls[M]['response']>(answer ?? {})
}

/** The nodes that have a driver, `preferred` first. */
export function nodesWithDriver(
  context: ControllerContext,
  driver: string,
  preferred: string | undefined,
): readonly string[] {
  const names = context
    .informer(csiNodes)
    .list()
    .filter(({ spec }) => spec.drivers.some(({ name }) => name === driver))
    .map(({ metadata }) => metadata.name)
    .sort()
  return [...names.filter((name) => name === preferred), ...names.filter((name) => name !== preferred)]
}

/**
 * Calls a driver's controller service where there is one: many drivers have it on some nodes only, and nodes
 * may be away.
 * @throws the driver's refusal; NoControllerService
 */
export async function callAnywhere<M extends CsiMethod>(
  context: ControllerContext,
  call: CsiCall<M>,
  options: { readonly preferred?: string | undefined; readonly signal: AbortSignal },
): Promise<CsiCalls[M]['response']> {
  let unreached: unknown
  for (const nodeName of nodesWithDriver(context, call.driver, options.preferred)) {
    try {
      return await callDriver(context.client, nodeName, call, options.signal)
    } catch (error) {
      if (error instanceof NetworkError && !options.signal.aborted) unreached = error
      else if (!isNotFound(error)) throw error
    }
  }
  throw unreached ?? new NoControllerService(call.driver)
}
