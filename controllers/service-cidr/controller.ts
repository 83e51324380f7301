/**
 * Sets the Ready condition of ServiceCIDRs, and blocks the deletion of one while a Service has an IP that no
 * other ServiceCIDR covers.
 * Source: Kubernetes pkg/controller/servicecidrs; KEP-1880.
 */
import { services } from '../../lib/api/core/service.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import { serviceCIDRs } from '../../lib/api/networking/service-cidr.ts'
import type { Service, ServiceCIDR } from '../../lib/api/persisted.ts'
import type { Condition } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { publishAddresses } from './ip-addresses.ts'

export const serviceCidrFinalizer = 'networking.k8s.io/service-cidr-finalizer'
/** Allows time to observe a Service whose IP was allocated just before the deletion. */
const deletionGraceMs = 10_000

/** Whether a Service has an IP in `range` that no remaining range covers. Pure. */
function isNeeded(range: ServiceCIDR, ranges: readonly ServiceCIDR[], all: readonly Service[]): boolean {
  const blocksOf = ({ spec }: ServiceCIDR) =>
    (spec.cidrs ?? []).map((cidr) => parseIpBlock(cidr)).filter(isDefined)
  const own = blocksOf(range)
  const remaining = ranges.filter(({ metadata }) => !metadata.deletionTimestamp).flatMap(blocksOf)
  return all
    .flatMap(({ spec }) => spec.clusterIPs ?? [])
    .map((text) => parseIpAddress(text))
    .filter(isDefined)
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

export const serviceCidrController: ControllerDefinition = {
  name: 'service-cidr-controller',
  start: (setup) => {
    setup.reconcileEach(serviceCIDRs, { name: 'service-cidr', reconcile })
    publishAddresses(setup)
  },
}

async function reconcile(context: ReconcileContext, range: ServiceCIDR): Promise<ReconcileResult | void> {
  const { deletionTimestamp, finalizers = [] } = range.metadata
  const isHeld = finalizers.includes(serviceCidrFinalizer)
  if (deletionTimestamp === undefined && !isHeld) {
    await context.setFields(serviceCIDRs, range, {
      metadata: { finalizers: [...finalizers, serviceCidrFinalizer] },
    })
    return
  }
  const leftMs = (parseApiTime(deletionTimestamp) ?? Infinity) + deletionGraceMs - context.nowMs()
  if (
    leftMs <= 0 &&
    isHeld &&
    !isNeeded(range, context.read(serviceCIDRs).list(), context.read(services).list())
  ) {
    await context.removeFinalizer(serviceCIDRs, range, serviceCidrFinalizer)
    return
  }
  const conditions = setCondition(range.status?.conditions, readiness(range), context.now())
  if (!deepEqual(conditions, range.status?.conditions))
    await context.updateStatus(serviceCIDRs, { ...range, status: { ...range.status, conditions } })
  return { requeueAfterMs: deletionTimestamp && leftMs > 0 ? leftMs : undefined }
}
