/**
 * DefaultTolerationSeconds adds tolerations, by default of five minutes, for the not-ready and unreachable
 * taints to pods that lack them.
 * Source: k8s.io/kubernetes plugin/pkg/admission/defaulttolerationseconds.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import type { PodSpec, Toleration } from '../../lib/api/types.ts'
import type { AdmissionOptions } from './admission-options.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

const defaultSeconds = 300

export function defaultTolerationSeconds(options: AdmissionOptions = {}): AdmissionPlugin {
  const defaults = Object.entries({
    'node.kubernetes.io/not-ready': options.notReadyTolerationSeconds ?? defaultSeconds,
    'node.kubernetes.io/unreachable': options.unreachableTolerationSeconds ?? defaultSeconds,
  })
  return {
    name: 'DefaultTolerationSeconds',
    async mutate(attributes, object) {
      const isPod = isCore(attributes, 'pods') && attributes.subresource === ''
      return isPod ? withTolerations(object, defaults) : object
    },
  }
}

function withTolerations(object: KubeObject, defaults: readonly (readonly [string, number])[]): KubeObject {
  const pod = asKind('Pod', object)
  const present = pod.spec?.tolerations ?? []
  const missing = defaults.filter(([key]) => !present.some((toleration) => covers(toleration, key)))
  if (missing.length === 0) return object
  const added = missing.map(([key, tolerationSeconds]) => ({
    key,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds,
  }))
  return {
    ...pod,
    spec: withFields<Partial<PodSpec>>(pod.spec ?? {}, { tolerations: [...present, ...added] }),
  }
}

function covers(toleration: Toleration, key: string): boolean {
  const isKey = !toleration.key || toleration.key === key
  return isKey && (!toleration.effect || toleration.effect === 'NoExecute')
}
