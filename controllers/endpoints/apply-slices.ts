/** Applies an EndpointSlice plan. */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { unlessChanged } from '../framework/errors.ts'
import type { SlicePlan } from './slices.ts'

/** False if the reconcile must end because the plan deletes a slice and is not confirmed. */
export function mayApply(context: ControllerContext, plan: SlicePlan): boolean {
  return plan.delete.length === 0 || context.confirm() !== undefined
}

/** Creates new slices first, so that no endpoint is ever missing. @throws ApiError, NetworkError */
export async function applySlicePlan(context: ControllerContext, plan: SlicePlan): Promise<void> {
  for (const slice of [...plan.create, ...plan.update]) await context.publish(endpointSlices, slice)
  for (const slice of plan.delete) {
    const confirmed = context.confirm()
    if (confirmed) await unlessChanged(confirmed.delete(endpointSlices, slice))
  }
}
