/**
 * Features that the API accepts but Skedia does not implement. This table generates both the `Warning`
 * headers and `docs/reference/differences.md`. Remove an entry when its feature is implemented. Fields that
 * would be unsafe to ignore must cause a rejection instead of only a warning. Features whose gate is off are
 * in `gated-fields.ts`.
 */
import { isDefined } from '../platform/narrowing.ts'
import { anyContainer, inKind, inPodSpecs, type KindFields } from './core/pod-paths.ts'
import { volumeGaps } from './core/volume-gaps.ts'
import type { FeatureGap } from './gap.ts'
import type { KubeObject } from './kind.ts'
import { findFields } from './meta/field-pattern.ts'
import { deepEqual } from './meta/json.ts'

function fieldGap(what: string, fields: KindFields, instead: string): FeatureGap {
  return {
    what,
    instead,
    fieldIn: (object) =>
      fields
        .filter(([kind]) => kind === object.kind)
        .flatMap(([, pattern]) => findFields(object, pattern))
        .find(({ value }) => isSet(value))?.field,
  }
}

function isSet(value: unknown): boolean {
  return value !== false && !deepEqual(value, {})
}

const noSeLinux = 'SELinux labels are not applied; confine the container with seccomp and capabilities'

export const gaps: readonly FeatureGap[] = [
  fieldGap('pods: seLinuxOptions', inPodSpecs('securityContext.seLinuxOptions'), noSeLinux),
  fieldGap(
    'containers: seLinuxOptions',
    inPodSpecs(`${anyContainer}.securityContext.seLinuxOptions`),
    noSeLinux,
  ),
  fieldGap(
    'csidrivers: seLinuxMount',
    inKind('CSIDriver', 'spec.seLinuxMount'),
    'volumes are mounted without an SELinux context; use mountOptions',
  ),
  fieldGap(
    'deviceclasses: extendedResourceName',
    inKind('DeviceClass', 'spec.extendedResourceName'),
    'a pod that requests this resource gets no device of the class; use a ResourceClaimTemplate',
  ),
  ...volumeGaps,
]

/** Returns one warning for each unimplemented feature that an object uses. */
export function gapWarnings(object: KubeObject): readonly string[] {
  return gaps
    .map(({ fieldIn, instead }) => {
      const field = fieldIn(object)
      return field === undefined ? undefined : `${field}: accepted, but ${instead}`
    })
    .filter(isDefined)
}
