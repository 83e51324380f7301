/** Applies an EndpointSlice plan. */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import type { SlicePlan } from './slices.ts'

/** Creates new slices first, so that no endpoint is ever missing. @throws ApiError, NetworkError */
export async function applySlicePlan(context: ReconcileContext, plan: SlicePlan): Promise<void> {
  for (const slice of [...plan.create, ...plan.update]) await context.publish(endpointSlices, slice)
  for (const slice of plan.delete) await context.delete(endpointSlices, slice)
}
