/** Applies an EndpointSlice plan. */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { createOnce, ignoreNotFound } from '../framework/errors.ts'
import type { SlicePlan } from './slices.ts'

/** Creates new slices first, so that no endpoint is ever missing. @throws ApiError, NetworkError */
export async function applySlicePlan(
  { client }: ControllerContext,
  {
    namespace,
    plan,
    signal,
  }: { readonly namespace: string | undefined; readonly plan: SlicePlan; readonly signal: AbortSignal },
): Promise<void> {
  const resource = client.resource(endpointSlices, namespace)
  for (const slice of plan.create) await createOnce(resource.create(slice, { signal }))
  for (const slice of plan.update) await resource.update(slice, { signal })
  for (const { metadata } of plan.delete) {
    const preconditions = { uid: metadata.uid }
    await ignoreNotFound(resource.delete(metadata.name, { preconditions, signal }))
  }
}
