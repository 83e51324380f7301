/** The EndpointSlice mirroring controller; `mirror-plan.ts` has the logic. */
import { endpoints } from '../../lib/api/core/endpoints.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import type { EndpointSlice } from '../../lib/api/persisted.ts'
import { keyOf, objectKey, splitKey } from '../../lib/client/index.ts'
import type { Controller, ControllerContext } from '../framework/controller.ts'
import { applySlicePlan } from './apply-slices.ts'
import { mirrorManager, planMirror } from './mirror-plan.ts'
import { managedByLabel } from './slices.ts'

const mirrorIndex = 'mirrored-endpoints'

/** The key of the Endpoints that a slice mirrors. */
function mirrored({ metadata }: EndpointSlice): string | undefined {
  const name = metadata.labels?.[serviceNameLabel]
  if (name === undefined || metadata.labels?.[managedByLabel] !== mirrorManager) return undefined
  return objectKey(metadata.namespace, name)
}

export const endpointSliceMirroringController: Controller = {
  name: 'endpointslice-mirroring-controller',
  start: (context) => {
    const queue = context.reconciler('endpointslice-mirroring', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    const slices = context.informer(endpointSlices)
    slices.addIndex(mirrorIndex, (slice) => {
      const key = mirrored(slice)
      return key === undefined ? [] : [key]
    })
    const enqueueForSlice = (slice: EndpointSlice) => {
      const key = mirrored(slice)
      if (key !== undefined) queue.add(key)
    }
    slices.onChange({
      add: enqueueForSlice,
      update: (old, slice) => [old, slice].forEach(enqueueForSlice),
      delete: enqueueForSlice,
    })
    for (const informer of [context.informer(endpoints), context.informer(services)]) {
      informer.onChange({
        add: (object) => queue.add(keyOf(object)),
        update: (_, object) => queue.add(keyOf(object)),
        delete: (object) => queue.add(keyOf(object)),
      })
    }
  },
}

async function reconcile(context: ControllerContext, key: string, signal: AbortSignal): Promise<void> {
  const { namespace, name } = splitKey(key)
  const plan = planMirror({
    endpoints: context.informer(endpoints).get(namespace, name),
    service: context.informer(services).get(namespace, name),
    slices: context.informer(endpointSlices).byIndex(mirrorIndex, key),
  })
  await applySlicePlan(context, { namespace, plan, signal })
}
