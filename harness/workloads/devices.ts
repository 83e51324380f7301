/** Workloads for dynamic resource allocation and VolumeAttributesClasses. */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { deviceClasses } from '../../lib/api/resource/device-class.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import { resourceClaimTemplates } from '../../lib/api/resource/resource-claim-template.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import { volumeAttributesClasses } from '../../lib/api/storage/volume-attributes-class.ts'
import { indexes } from './applications.ts'
import { claimSpec, sampleTemplateOf } from './manifests.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, verb, type SimWorkload } from './workload.ts'

const driver = 'gpu.example.com'
const fabricDriver = 'fabric.example.com'
const devicesOf = (count: number) => Array.from({ length: count }, (_, index) => ({ name: `gpu-${index}` }))
const wanting = (count: number, deviceClassName = 'gpu') => ({
  devices: { requests: [{ name: 'gpu', exactly: { deviceClassName, count } }] },
})
const classOf = (name: string) => ({
  spec: { selectors: [{ cel: { expression: `device.driver == "${name}"` } }] },
})
const createPod = (user: SimUser, claim: object, index = 0) =>
  user.create(pods, `gpu-${user.serial}-${index}`, {
    ...sampleTemplateOf('gpu', 1, { resourceClaims: [{ name: 'gpu', ...claim }] }),
  })

function taintFirst(user: SimUser, effect: string): Promise<unknown> {
  const taints = [{ key: 'hot', effect, timeAdded: '2026-01-01T00:00:00Z' }]
  const devices = devicesOf(3).map((device, index) => (index === 0 ? { ...device, taints } : device))
  return user.patch(resourceSlices, 'rack', { spec: { devices } })
}

/** Pods on all nodes compete for three network-attached devices, and for one that must be attached first. */
export const devicesWorkload: SimWorkload = {
  name: 'devices',
  controllers: [
    'resourceclaim-controller',
    'device-taint-eviction-controller',
    'garbage-collector-controller',
  ],
  setUp: async (user) => {
    const pool = { name: 'rack', generation: 1, resourceSliceCount: 1 }
    await user.ensure(deviceClasses, 'gpu', classOf(driver))
    await user.ensure(deviceClasses, 'fabric', classOf(fabricDriver))
    const devices = [{ name: 'link', bindingConditions: ['Attached'], bindingFailureConditions: ['Failed'] }]
    await user.ensure(resourceSlices, 'fabric', {
      spec: { driver: fabricDriver, pool, allNodes: true, devices },
    })
    await user.ensure(resourceSlices, 'rack', {
      spec: { driver, pool, allNodes: true, devices: devicesOf(3) },
    })
    for (const count of [1, 2])
      await user.ensure(resourceClaimTemplates, `gpus-${count}`, { spec: { spec: wanting(count) } })
  },
  verbs: {
    use: verb({ count: [1, 1, 2], pods: [1, 3] }, (user, values) =>
      Promise.all(
        Array.from({ length: values.pods }, (_, index) =>
          createPod(user, { resourceClaimTemplateName: `gpus-${values.count}` }, index),
        ),
      ),
    ),
    share: verb({}, async (user) => {
      await user.ensure(resourceClaims, 'shared', { spec: wanting(1) })
      await createPod(user, { resourceClaimName: 'shared' })
    }),
    attach: verb({ type: ['Failed', 'Attached'] }, async (user, { type }) => {
      await user.ensure(resourceClaims, 'fabric', { spec: wanting(1, 'fabric') })
      await createPod(user, { resourceClaimName: 'fabric' })
      await user.sleep(1_000)
      const conditions = [
        { type, status: 'True', reason: type, message: '', lastTransitionTime: '2026-01-01T00:00:00Z' },
      ]
      const devices = [{ driver: fabricDriver, pool: 'rack', device: 'link', conditions }]
      await user.patch(resourceClaims, 'fabric', { status: { devices } }, 'status')
    }),
    'delete-pod': verb({ index: indexes, isForced: eitherBoolean }, (user, { index, isForced }) =>
      user.withOne(pods, index, ({ metadata }) =>
        user.delete(pods, metadata.name, isForced ? { gracePeriodSeconds: 0 } : {}),
      ),
    ),
    'delete-claim': verb({}, (user) => user.delete(resourceClaims, 'shared')),
    taint: verb({ effect: ['NoSchedule', 'NoExecute'] }, (user, { effect }) => taintFirst(user, effect)),
    // Taints a device briefly, and then creates a pod that can get the device just after the taint is
    // removed.
    'taint-briefly': verb({}, async (user) => {
      await taintFirst(user, 'NoExecute')
      await user.sleep(300)
      await user.patch(resourceSlices, 'rack', { spec: { devices: devicesOf(3) } })
      await createPod(user, { resourceClaimTemplateName: 'gpus-1' })
    }),
  },
  // Every pod must be able to run in the end. So add enough devices, and delete the pods whose claims may be
  // gone or may never be attached.
  finish: async (user) => {
    await user.patch(resourceSlices, 'rack', { spec: { devices: devicesOf(128) } })
    for (const { metadata, spec } of user.all(pods))
      if (spec.resourceClaims?.[0]?.resourceClaimName) await user.delete(pods, metadata.name)
  },
}

export const attributesWorkload: SimWorkload = {
  name: 'attributes',
  controllers: ['volumeattributesclass-protection-controller', 'persistentvolumeclaim-protection-controller'],
  verbs: {
    use: verb({ name: ['fast-a', 'fast-b'] }, async (user, { name }) => {
      await user.ensure(volumeAttributesClasses, 'fast', { driverName: driver, parameters: { iops: '9' } })
      await user.create(persistentVolumeClaims, name, {
        spec: { ...claimSpec('none'), volumeAttributesClassName: 'fast' },
      })
    }),
    'delete-class': verb({}, (user) => user.delete(volumeAttributesClasses, 'fast')),
    'delete-claim': verb({ name: ['fast-a', 'fast-b'] }, (user, { name }) =>
      user.delete(persistentVolumeClaims, name),
    ),
  },
}
