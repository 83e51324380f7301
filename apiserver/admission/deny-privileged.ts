/** Implements `--allow-privileged=false`: rejects new privileged containers in pods and pod templates. */
import { containersByField } from '../../lib/api/core/pod-containers.ts'
import { podIn } from '../../lib/api/core/pod-warnings.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { type FieldError, forbiddenField } from '../../lib/api/meta/field-error.ts'
import { invalid } from '../../lib/api/meta/status.ts'
import { addedProblems } from '../registry/ratchet.ts'
import type { AdmissionPlugin } from './plugin.ts'

export function denyPrivileged(): AdmissionPlugin {
  return {
    name: 'DenyPrivileged',
    async validate({ kind, name, object, oldObject }) {
      if (kind.schema !== undefined) return
      const problems = addedProblems(privilegedIn(object), () => privilegedIn(oldObject))
      if (problems.length > 0) throw invalid({ group: kind.group, resource: kind.kind }, name, problems)
    },
  }
}

function privilegedIn(object: KubeObject | undefined): readonly FieldError[] {
  const pod = object && podIn(object)
  if (pod === undefined) return []
  return containersByField(pod.spec)
    .filter(([, { securityContext }]) => securityContext?.privileged === true)
    .map(([field]) =>
      forbiddenField(`${pod.path}spec.${field}.securityContext.privileged`, 'disallowed by cluster policy'),
    )
}
