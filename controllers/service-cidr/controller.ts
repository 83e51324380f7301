/**
 * Sets the Ready condition of ServiceCIDRs, and blocks the deletion of one while a Service has an IP that no
 * other ServiceCIDR covers.
 * Source: Kubernetes pkg/controller/servicecidrs; KEP-1880.
 */
import { services } from '../../lib/api/core/service.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { parseTime } from '../../lib/api/meta/time.ts'
import { serviceCIDRs } from '../../lib/api/networking/service-cidr.ts'
import type { Service, ServiceCIDR } from '../../lib/api/persisted.ts'
import type { Condition } from '../../lib/api/types.ts'
import { keyOf } from '../../lib/client/index.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { publishAddresses } from './ip-addresses.ts'

export const serviceCidrFinalizer = 'networking.k8s.io/service-cidr-finalizer'
/** Allows time to observe a Service whose IP was allocated just before the deletion. */
const deletionGraceMs = 10_000

/** Whether a Service has an IP in `range` that no remaining range covers. Pure. */
function isNeeded(range: ServiceCIDR, ranges: readonly ServiceCIDR[], all: readonly Service[]): boolean {
  const blocksOf = ({ spec }: ServiceCIDR) => (spec?.cidrs ?? []).flatMap((cidr) => parseIpBlock(cidr) ?? [])
  const own = blocksOf(range)
  const remaining = ranges.filter(({ metadata }) => !metadata.deletionTimestamp).flatMap(blocksOf)
  return all
    .flatMap(({ spec }) => spec?.clusterIPs ?? [])
    .flatMap((text) => parseIpAddress(text) ?? [])
    .some(
      (address) =>
        own.some((block) => isInBlock(block, address)) &&
        !remaining.some((block) => isInBlock(block, address)),
    )
}

/** Computes the Ready condition. Pure. */
function readiness({ metadata }: ServiceCIDR): Condition {
  const base = { type: 'Ready', lastTransitionTime: '', observedGeneration: metadata.generation }
  if (metadata.deletionTimestamp !== undefined) {
    const message =
      'There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR'
    return { ...base, status: 'False', reason: 'Terminating', message }
  }
  return { ...base, status: 'True', reason: '', message: 'Kubernetes Service CIDR is ready' }
}

export const serviceCidrController: Controller = {
  name: 'service-cidr-controller',
  start: (context) => {
    const all = context.informer(serviceCIDRs)
    const queue = context.reconciler('service-cidr', {
      reconcile: (name, signal) => reconcile(context, name, signal),
    })
    all.onChange({ add: (range) => queue.add(keyOf(range)), update: (_, range) => queue.add(keyOf(range)) })
    publishAddresses(context)
  },
}

async function reconcile(
  context: ControllerContext,
  name: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const range = context.informer(serviceCIDRs).get(undefined, name)
  if (!range) return
  const resource = context.client.resource(serviceCIDRs)
  const { uid, resourceVersion, deletionTimestamp, finalizers = [] } = range.metadata
  const patchFinalizers = (next: readonly string[]) => {
    const patch = { metadata: { uid, resourceVersion, finalizers: next.length > 0 ? next : null } }
    return ignoreNotFound(resource.patch(name, patch, { type: 'merge', signal }))
  }
  const isHeld = finalizers.includes(serviceCidrFinalizer)
  if (deletionTimestamp === undefined && !isHeld) {
    await patchFinalizers([...finalizers, serviceCidrFinalizer])
    return
  }
  const isDue =
    (parseTime(deletionTimestamp) ?? Number.POSITIVE_INFINITY) + deletionGraceMs <= context.nowMs()
  if (isDue && isHeld && (await isUnused(context, range))) {
    await patchFinalizers(finalizers.filter((finalizer) => finalizer !== serviceCidrFinalizer))
    return
  }
  const conditions = setCondition(range.status?.conditions, readiness(range), context.now())
  const next = { ...range, status: { ...range.status, conditions } }
  if (!deepEqual(conditions, range.status?.conditions))
    await ignoreNotFound(resource.updateStatus(next, { signal }))
  return { requeueAfterMs: deletionTimestamp && isHeld ? deletionGraceMs : undefined }
}

async function isUnused(context: ControllerContext, range: ServiceCIDR): Promise<boolean> {
  const ranges = context.informer(serviceCIDRs)
  if (isNeeded(range, ranges.list(), context.informer(services).list())) return false
  const current = await context.current(services)
  return !isNeeded(range, ranges.list(), current.list())
}
