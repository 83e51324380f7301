/**
 * Validates the parts of a pod spec whose rules depend on the release or on a feature gate.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import type { Features } from '../features.ts'
import {
  checkEach,
  checkEnum,
  checkLength,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { duplicate, fieldNotFound, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems, envVarNameProblems } from '../meta/names.ts'
import type { Container, FileKeySelector, PodSpec, ResourceClaim, Volume } from '../types.ts'
import { classNameProblems } from './claim-validation.ts'
import { containersByField } from './pod-containers.ts'
import { podResourceProblems } from './pod-level-resources.ts'
import { restartProblems } from './restart-rules.ts'

const hostnameBytesMax = 64

export function podFeatureProblems(spec: PodSpec, field: string, features: Features): FieldErrors {
  const { gates, minor } = features
  return collect(
    checkEach(`${field}.containers`, spec.containers, (at, container) =>
      restartProblems(at, container, false, features),
    ),
    checkEach(`${field}.initContainers`, spec.initContainers, (at, container) =>
      collect(
        restartProblems(at, container, true, features),
        minor >= 36 && initResizeProblems(at, container),
      ),
    ),
    containersByField(spec).flatMap(([path, { env, resources, volumeDevices }]) => {
      const at = `${field}.${path}`
      return collect(
        gates.EnvFiles &&
          checkEach(`${at}.env`, env, (variable, { valueFrom }) =>
            collect(
              valueFrom?.fileKeyRef &&
                fileKeyProblems(`${variable}.valueFrom.fileKeyRef`, valueFrom.fileKeyRef, spec),
            ),
          ),
        gates.DynamicResourceAllocation &&
          claimUseProblems(`${at}.resources.claims`, resources?.claims, spec),
        minor >= 34 &&
          spec.hostUsers === false &&
          volumeDevices &&
          forbiddenField(`${at}.volumeDevices`, 'when `hostUsers` is false'),
      )
    }),
    gates.DynamicResourceAllocation && claimProblems(`${field}.resourceClaims`, spec),
    gates.HostnameOverride && hostnameProblems(`${field}.hostnameOverride`, spec),
    gates.VolumeAttributesClass &&
      checkEach(`${field}.volumes`, spec.volumes, (at, { ephemeral }) =>
        classNameProblems(
          ephemeral?.volumeClaimTemplate?.spec?.volumeAttributesClassName,
          `${at}.ephemeral.volumeClaimTemplate.spec.volumeAttributesClassName`,
        ),
      ),
    gates.ImageVolume &&
      checkEach(`${field}.volumes`, spec.volumes, (at, { image }) =>
        checkEnum(`${at}.image.pullPolicy`, image?.pullPolicy, ['Always', 'IfNotPresent', 'Never']),
      ),
    // A lenient cluster of Kubernetes 1.33 skips these rules, because Skedia 0.3.0 lacked them.
    !(features.isLenient && minor < 34) &&
      collect(
        gates.PodLevelResources && podResourceProblems(spec, field),
        checkEach(`${field}.volumes`, spec.volumes, secretNameProblems),
      ),
  )
}

/** Only a Pod needs the reference of an image volume. A template may leave it to a mutating webhook. */
export function imageVolumeProblems(spec: PodSpec | undefined, { gates }: Features): FieldErrors {
  if (!gates.ImageVolume) return []
  return checkEach('spec.volumes', spec?.volumes, (at, { image }) =>
    image ? requireText(`${at}.image.reference`, image.reference) : [],
  )
}

function secretNameProblems(at: string, volume: Volume): FieldErrors {
  return (['cinder', 'storageos'] as const).flatMap((source) => {
    const secret = volume[source]?.secretRef
    return secret ? requireText(`${at}.${source}.secretRef.name`, secret.name) : []
  })
}

function initResizeProblems(at: string, container: Container): FieldErrors {
  if (container.restartPolicy === 'Always') return []
  const text = "must not be set to 'RestartContainer' for non-sidecar initContainers"
  return checkEach(`${at}.resizePolicy`, container.resizePolicy, (field, { restartPolicy }) =>
    collect(
      restartPolicy === 'RestartContainer' && invalidValue(`${field}.restartPolicy`, restartPolicy, text),
    ),
  )
}

function fileKeyProblems(at: string, { key, path, volumeName }: FileKeySelector, spec: PodSpec): FieldErrors {
  const volume = spec.volumes?.find(({ name }) => name === volumeName)
  return collect(
    requireText(`${at}.key`, key, envVarNameProblems),
    requireText(`${at}.path`, path, (text) =>
      text.split('/').includes('..') ? ["must not contain '..'"] : [],
    ),
    requireText(`${at}.volumeName`, volumeName, dns1123LabelProblems),
    volume
      ? !volume.emptyDir &&
          invalidValue(`${at}.volumeName`, volumeName, 'referenced volume must be of type emptyDir')
      : fieldNotFound(`${at}.volumeName`, volumeName),
  )
}

export function hostnameProblems(
  at: string,
  { hostnameOverride: name, hostNetwork, setHostnameAsFQDN }: PodSpec,
): FieldErrors {
  if (name === undefined) return []
  return collect(
    setHostnameAsFQDN && forbiddenField(at, 'may not be specified when setHostnameAsFQDN is true'),
    hostNetwork && forbiddenField(at, 'may not be specified when hostNetwork is true'),
    checkLength(at, name, hostnameBytesMax),
    checkText(at, name, dns1123SubdomainProblems),
  )
}

function claimProblems(field: string, { resourceClaims }: PodSpec): FieldErrors {
  return collect(
    checkUnique(field, resourceClaims, 'name'),
    checkEach(field, resourceClaims, (at, claim) => {
      const { name, resourceClaimName, resourceClaimTemplateName } = claim
      return collect(
        requireText(`${at}.name`, name, dns1123LabelProblems),
        (resourceClaimName === undefined) === (resourceClaimTemplateName === undefined) &&
          invalidValue(at, claim, 'must specify one of: `resourceClaimName`, `resourceClaimTemplateName`'),
        checkText(`${at}.resourceClaimName`, resourceClaimName, dns1123SubdomainProblems),
        checkText(`${at}.resourceClaimTemplateName`, resourceClaimTemplateName, dns1123SubdomainProblems),
      )
    }),
  )
}

/** A container uses a whole claim, or some of its requests, but nothing twice. */
function claimUseProblems(
  field: string,
  uses: readonly ResourceClaim[] | undefined,
  spec: PodSpec,
): FieldErrors {
  return (uses ?? []).flatMap(({ name, request }, index) => {
    const at = `${field}[${index}]`
    if (!name) return [required(at)]
    const overlaps = (other: ResourceClaim) =>
      other.name === name && (!request || !other.request || other.request === request)
    return collect(
      uses?.slice(0, index).some(overlaps) && duplicate(at, request ? `${name}/${request}` : name),
      checkText(`${at}.request`, request, dns1123LabelProblems),
      !spec.resourceClaims?.some((claim) => claim.name === name) && {
        ...fieldNotFound(at, name),
        message: `Not found: "${name}": must be one of the names in pod.spec.resourceClaims`,
      },
    )
  })
}
