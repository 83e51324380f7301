/**
 * Tells the author of an object what it will not do (`api/gaps`) and what means something else than it seems
 * to. Refuses nothing. An update hears only what is new.
 */
import { podIn, podWarnings } from '../../api/core/pod-warnings.ts'
import { gapWarnings } from '../../api/gaps.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import type { AdmissionPlugin } from './plugin.ts'

function warningsFor(kind: Kind, object: KubeObject): readonly string[] {
  const pod = podIn(object)
  return [...gapWarnings(object), ...(kind.warnings?.(object) ?? []), ...(pod ? podWarnings(pod) : [])]
}

/** The plugin. */
export function objectWarnings(): AdmissionPlugin {
  return {
    name: 'ObjectWarnings',
    validate: async ({ kind, object, oldObject, subresource, warnings }) => {
      // What looks like a pod in a custom resource has not been validated as one.
      if (object === undefined || subresource !== '' || kind.schema !== undefined) return
      const found = warningsFor(kind, object)
      const known = new Set(oldObject && found.length > 0 ? warningsFor(kind, oldObject) : [])
      warnings?.push(...found.filter((text) => !known.has(text)))
    },
  }
}
