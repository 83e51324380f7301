/** Applies an EndpointSlice plan. */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { EndpointSlice } from '../../lib/api/persisted.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { unlessChanged } from '../framework/errors.ts'
import type { SlicePlan } from './slices.ts'

/**
 * False if the reconcile must end because the plan is irreversible and not confirmed. Besides deleting one of
 * the existing `slices`, a plan can take it from the owner's predecessor, or reuse it without its finalizers.
 */
export function mayApply(
  context: ControllerContext,
  plan: SlicePlan,
  slices: readonly EndpointSlice[],
): boolean {
  const keepsHolders = ({ metadata: next }: SlicePlan['update'][number]): boolean => {
    const { ownerReferences, finalizers } =
      slices.find(({ metadata }) => metadata.name === next.name)?.metadata ?? {}
    return deepEqual(ownerReferences, next.ownerReferences) && deepEqual(finalizers, next.finalizers)
  }
  return (plan.delete.length === 0 && plan.update.every(keepsHolders)) || context.confirm() !== undefined
}

/** Creates new slices first, so that no endpoint is ever missing. @throws ApiError, NetworkError */
export async function applySlicePlan(context: ControllerContext, plan: SlicePlan): Promise<void> {
  for (const slice of [...plan.create, ...plan.update]) await context.publish(endpointSlices, slice)
  for (const slice of plan.delete) {
    const confirmed = context.confirm()
    if (confirmed) await unlessChanged(confirmed.delete(endpointSlices, slice))
  }
}
