/** The EndpointSlice mirroring controller; `mirror-plan.ts` has the logic. */
import { endpoints } from '../../lib/api/core/endpoints.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import type { EndpointSlice } from '../../lib/api/persisted.ts'
import { objectKey, splitKey } from '../../lib/client/index.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { applySlicePlan } from './apply-slices.ts'
import { mirrorManager, planMirror } from './mirror-plan.ts'
import { managedByLabel } from './slices.ts'

const mirrorIndex = 'mirrored-endpoints'

/** The key of the Endpoints that a slice mirrors. */
function mirrored({ metadata }: EndpointSlice): readonly string[] {
  const name = metadata.labels?.[serviceNameLabel]
  const isMirror = name !== undefined && metadata.labels?.[managedByLabel] === mirrorManager
  return isMirror ? [objectKey(metadata.namespace, name)] : []
}

export const endpointSliceMirroringController: ControllerDefinition = {
  name: 'endpointslice-mirroring-controller',
  start: (setup) => {
    setup.watch(services)
    setup.watch(endpointSlices).addIndex(mirrorIndex, mirrored)
    const sources = [setup.keysOf(endpoints), setup.keysOf(endpointSlices, { keys: mirrored })]
    setup.reconcileKeys({ name: 'endpointslice-mirroring', sources, reconcile })
  },
}

async function reconcile(context: ReconcileContext, key: string): Promise<void> {
  const { namespace, name } = splitKey(key)
  const slices = context.read(endpointSlices).byIndex(mirrorIndex, key)
  const plan = planMirror({
    endpoints: context.read(endpoints).get(namespace, name),
    service: context.read(services).get(namespace, name),
    slices,
  })
  await applySlicePlan(context, plan)
}
