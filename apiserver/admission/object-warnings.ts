/**
 * Warns about unsupported fields (`lib/api/gaps.ts`) and misleading values. Never rejects a request. An
 * update gets only the warnings that it introduces.
 */
import { podIn, podWarnings } from '../../lib/api/core/pod-warnings.ts'
import type { Features } from '../../lib/api/features.ts'
import { gapWarnings } from '../../lib/api/gaps.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import type { AdmissionPlugin } from './plugin.ts'

function warningsFor(kind: Kind, object: KubeObject, features: Features): readonly string[] {
  const pod = podIn(object)
  return [
    ...gapWarnings(object),
    ...(kind.warnings?.(object, features) ?? []),
    ...(pod ? podWarnings(pod) : []),
  ]
}

export function objectWarnings(features: Features): AdmissionPlugin {
  return {
    name: 'ObjectWarnings',
    validate: async ({ kind, object, oldObject, subresource, warnings }) => {
      // Skip custom resources: their embedded pod specs have not been validated.
      if (object === undefined || subresource !== '' || kind.schema !== undefined) return
      const found = warningsFor(kind, object, features)
      const known = new Set(oldObject && found.length > 0 ? warningsFor(kind, oldObject, features) : [])
      const repeated = (oldObject && kind.updateWarnings?.(object, oldObject, features)) ?? []
      warnings?.push(...found.filter((text) => !known.has(text) || repeated.includes(text)))
    },
  }
}
