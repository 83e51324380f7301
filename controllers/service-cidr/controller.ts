/**
 * ServiceCIDR: says whether Services get addresses from a range, and keeps a range that is going away until
 * no Service has an address that lies in this range alone.
 * Source: Kubernetes pkg/controller/servicecidrs; KEP-1880.
 */
import { services } from '../../api/core/service.ts'
import { setCondition } from '../../api/meta/conditions.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../api/meta/ip-address.ts'
import { deepEqual } from '../../api/meta/json.ts'
import { parseTime } from '../../api/meta/time.ts'
import { serviceCIDRs } from '../../api/networking/service-cidr.ts'
import type { Service, ServiceCIDR } from '../../api/persisted.ts'
import type { Condition } from '../../api/types.ts'
import { keyOf } from '../../client/index.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { publishAddresses } from './ip-addresses.ts'

export const serviceCidrFinalizer = 'networking.k8s.io/service-cidr-finalizer'
/** A Service that took its address just before the deletion has this long to appear. */
const deletionGraceMs = 10_000

/** Whether a Service has an address of `range` that none of the ranges which stay contains. Pure. */
function isNeeded(range: ServiceCIDR, ranges: readonly ServiceCIDR[], all: readonly Service[]): boolean {
  const blocksOf = ({ spec }: ServiceCIDR) => (spec?.cidrs ?? []).flatMap((cidr) => parseIpBlock(cidr) ?? [])
  const own = blocksOf(range)
  const staying = ranges.filter(({ metadata }) => !metadata.deletionTimestamp).flatMap(blocksOf)
  return all
    .flatMap(({ spec }) => spec?.clusterIPs ?? [])
    .flatMap((text) => parseIpAddress(text) ?? [])
    .some(
      (address) =>
        own.some((block) => isInBlock(block, address)) && !staying.some((block) => isInBlock(block, address)),
    )
}

/** The condition Ready. Pure. */
function readiness({ metadata }: ServiceCIDR): Condition {
  const base = { type: 'Ready', lastTransitionTime: '', observedGeneration: metadata.generation }
  if (metadata.deletionTimestamp !== undefined) {
    const message =
      'There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR'
    return { ...base, status: 'False', reason: 'Terminating', message }
  }
  return { ...base, status: 'True', reason: '', message: 'Kubernetes Service CIDR is ready' }
}

/** The controller. */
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
  if (
    isDue &&
    isHeld &&
    !isNeeded(range, context.informer(serviceCIDRs).list(), context.informer(services).list())
  ) {
    await patchFinalizers(finalizers.filter((finalizer) => finalizer !== serviceCidrFinalizer))
    return
  }
  const conditions = setCondition(range.status?.conditions, readiness(range), context.now())
  const next = { ...range, status: { ...range.status, conditions } }
  if (!deepEqual(conditions, range.status?.conditions))
    await ignoreNotFound(resource.updateStatus(next, { signal }))
  return { requeueAfterMs: deletionTimestamp && isHeld ? deletionGraceMs : undefined }
}
