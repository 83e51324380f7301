/** The devices of a simulated node, which an annotation on the Node asks for. */
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Node } from '../../lib/api/persisted.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import type { ResourceSlice } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import type { DeviceDriver } from './claimed-devices.ts'

/** For example `gpu.example.com=4,nic.example.com=1`. */
export const devicesAnnotation = 'simulation.skedia.dev/devices'
const simulatedLabel = 'simulation.skedia.dev/simulated'
const devicesMax = 128

/** Serves the claims of every driver name, so that hand-written ResourceSlices work too. */
export const simulatedDriver: DeviceDriver = {
  prepare: () => Promise.resolve([]),
  unprepare: () => Promise.resolve(),
}

/**
 * Publishes the annotation's devices as ResourceSlices, without touching the node's other slices. @throws
 * Error if the annotation is malformed; ApiError
 */
export async function publishSimulatedDevices(
  client: ComponentClient,
  node: Node,
  signal: AbortSignal,
): Promise<void> {
  const wanted = slicesOf(node)
  const slices = client.resource(resourceSlices)
  const { items } = await slices.list({
    fieldSelector: `spec.nodeName=${node.metadata.name}`,
    labelSelector: simulatedLabel,
    signal,
  })
  const isSame = (a: ResourceSlice) => (b: ResourceSlice) => deepEqual(a.spec, b.spec)
  for (const slice of items)
    if (!wanted.some(isSame(slice))) await slices.delete(slice.metadata.name, { signal })
  for (const slice of wanted) if (!items.some(isSame(slice))) await slices.create(slice, { signal })
}

function slicesOf({ metadata: { name, uid, annotations } }: Node): readonly ResourceSlice[] {
  const entries = annotations?.[devicesAnnotation]?.split(',').filter((entry) => entry !== '') ?? []
  return entries.map((entry) => {
    const [, driver, count] = /^([^=]+)=(\d+)$/.exec(entry.trim()) ?? []
    if (driver === undefined || Number(count) > devicesMax)
      throw new Error(`"${entry}" must have the form DRIVER=COUNT, with a count of at most ${devicesMax}`)
    return {
      apiVersion: 'resource.k8s.io/v1',
      kind: 'ResourceSlice',
      metadata: {
        name: `${name}-${driver}`,
        labels: { [simulatedLabel]: 'true' },
        ownerReferences: [{ apiVersion: 'v1', kind: 'Node', name, uid, controller: true }],
      },
      spec: {
        driver,
        nodeName: name,
        pool: { name, generation: 1, resourceSliceCount: 1 },
        devices: Array.from({ length: Number(count) }, (_, index) => ({
          name: `device-${index}`,
          attributes: { index: { int: index } },
        })),
      },
    }
  })
}
