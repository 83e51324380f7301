/**
 * AlwaysPullImages (disabled by default) forces every image to be pulled with the pod's own credentials, so a
 * pod cannot run a private image just because the node has it cached.
 * Source: kubernetes plugin/pkg/admission/alwayspullimages.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { notSupported } from '../../lib/api/meta/field-error.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

const lists = ['containers', 'initContainers', 'ephemeralContainers'] as const

export function alwaysPullImages(): AdmissionPlugin {
  const isPodWrite = (attributes: Attributes) =>
    isCore(attributes, 'pods') &&
    (attributes.subresource === '' || attributes.subresource === 'ephemeralcontainers')
  return {
    name: 'AlwaysPullImages',
    async mutate(attributes, object) {
      if (!isPodWrite(attributes)) return object
      const { spec } = asKind('Pod', object)
      if (!spec || !hasNewImage(object, attributes.oldObject)) return object
      const pulled = lists
        .map((list) => {
          const containers = spec[list]?.map((container) => ({ ...container, imagePullPolicy: 'Always' }))
          return containers ? ([list, containers] as const) : undefined
        })
        .filter(isDefined)
      return { ...object, spec: { ...spec, ...Object.fromEntries(pulled) } }
    },
    async validate(attributes) {
      const { object, oldObject, kind, name } = attributes
      if (!isPodWrite(attributes) || !object || !hasNewImage(object, oldObject)) return
      const { spec } = asKind('Pod', object)
      for (const list of lists) {
        const index = spec?.[list]?.findIndex(({ imagePullPolicy }) => imagePullPolicy !== 'Always') ?? -1
        if (index < 0) continue
        const field = `spec.${list}[${index}].imagePullPolicy`
        const problem = notSupported(field, spec?.[list]?.[index]?.imagePullPolicy, ['Always'])
        throw forbidden(kind, name, `${problem.field}: ${problem.message}`)
      }
    },
  }
}

function imagesOf(object: KubeObject | undefined): readonly string[] {
  const spec = object && asKind('Pod', object).spec
  return lists.flatMap((list) => spec?.[list]?.map(({ image = '' }) => image) ?? [])
}

function hasNewImage(object: KubeObject, oldObject: KubeObject | undefined): boolean {
  const before = new Set(imagesOf(oldObject))
  return oldObject === undefined || imagesOf(object).some((image) => !before.has(image))
}
