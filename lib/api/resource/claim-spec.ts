/**
 * Defaults and validates what a claim asks for.
 *
 * Source: kubernetes pkg/apis/resource/validation/validation.go.
 */
import type { Features } from '../features.ts'
import {
  checkCount,
  checkEach,
  checkEnum,
  checkLength,
  checkBounds,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { stringifyJson } from '../meta/json-text.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import {
  dns1123LabelProblems,
  dns1123SubdomainProblems,
  labelValueProblems,
  qualifiedNameProblems,
} from '../meta/names.ts'
import type {
  DeviceClaim,
  DeviceClassConfiguration,
  DeviceRequest,
  DeviceToleration,
  ExactDeviceRequest,
  ResourceClaimSpec,
} from '../types.ts'
import { selectorProblems } from './device-selector.ts'
import { taintEffects } from './device-validation.ts'
import { driverProblems, qualifiedAttributeProblems } from './names.ts'

/**
 * The maximum number of devices in a claim, and therefore of its requests. Constraints and configurations
 * have the same limit.
 */
export const claimDevicesMax = 32
const alternativesMax = 8
const parameterBytesMax = 10 * 1024

export function setClaimSpecDefaults(spec: ResourceClaimSpec = {}): ResourceClaimSpec {
  const requests = mapList(spec.devices?.requests, (request) =>
    withFields(request, {
      exactly: request.exactly && withAmount(request.exactly),
      firstAvailable: mapList(request.firstAvailable, withAmount),
    }),
  )
  return withFields(spec, { devices: withFields(spec.devices ?? {}, { requests }) })
}

function withAmount<T extends ExactDeviceRequest>(request: T): T {
  const { allocationMode = 'ExactCount' } = request
  return withFields<T, ExactDeviceRequest>(request, {
    allocationMode,
    count: request.count ?? (allocationMode === 'ExactCount' ? 1 : undefined),
    tolerations: mapList(request.tolerations, (toleration) =>
      withDefaults(toleration, { operator: 'Equal' }),
    ),
  })
}

export function claimSpecProblems(
  field: string,
  { devices = {} }: ResourceClaimSpec,
  features: Features,
): FieldErrors {
  const at = `${field}.devices`
  const { requests, constraints, config } = devices
  return collect(
    (['requests', 'constraints', 'config'] as const).flatMap((list) =>
      checkCount(`${at}.${list}`, devices[list], claimDevicesMax),
    ),
    checkUnique(`${at}.requests`, requests, 'name'),
    checkEach(`${at}.requests`, requests, (at, request) => requestProblems(at, request, features)),
    checkEach(
      `${at}.constraints`,
      constraints,
      (path, { requests: names, matchAttribute, distinctAttribute }) =>
        collect(
          requestReferenceProblems(`${path}.requests`, names, devices),
          matchAttribute === undefined &&
            distinctAttribute === undefined &&
            required(path, 'one of "matchAttribute" or "distinctAttribute" is required'),
          qualifiedAttributeProblems(`${path}.matchAttribute`, matchAttribute),
          matchAttribute === undefined &&
            qualifiedAttributeProblems(`${path}.distinctAttribute`, distinctAttribute),
        ),
    ),
    checkEach(`${at}.config`, config, (path, one) =>
      collect(requestReferenceProblems(`${path}.requests`, one.requests, devices), configProblems(path, one)),
    ),
  )
}

function requestProblems(
  at: string,
  { name, exactly, firstAvailable = [] }: DeviceRequest,
  features: Features,
): FieldErrors {
  const text = 'exactly one of `exactly` or `firstAvailable` is required'
  const field = `${at}.firstAvailable`
  return collect(
    requireText(`${at}.name`, name, dns1123LabelProblems),
    !exactly && firstAvailable.length === 0 && required(at, text),
    exactly && firstAvailable.length > 0 && invalidValue(at, null, `${text}, but multiple fields are set`),
    exactly && exactProblems(`${at}.exactly`, exactly, features),
    checkCount(field, firstAvailable, alternativesMax),
    checkUnique(field, firstAvailable, 'name'),
    checkEach(field, firstAvailable, (path, alternative) =>
      collect(
        requireText(`${path}.name`, alternative.name, dns1123LabelProblems),
        exactProblems(path, alternative, features),
      ),
    ),
  )
}

function exactProblems(at: string, request: ExactDeviceRequest, features: Features): FieldErrors {
  const { allocationMode, count } = request
  return collect(
    requireText(`${at}.deviceClassName`, request.deviceClassName, dns1123SubdomainProblems),
    selectorProblems(`${at}.selectors`, request.selectors, features),
    checkEnum(`${at}.allocationMode`, allocationMode, ['All', 'ExactCount']),
    allocationMode === 'All'
      ? count !== undefined &&
          invalidValue(`${at}.count`, count, "must not be specified when allocationMode is 'All'")
      : checkBounds(`${at}.count`, count, 1),
    checkEach(`${at}.tolerations`, request.tolerations, tolerationProblems),
  )
}

function tolerationProblems(at: string, { key, operator, value, effect }: DeviceToleration): FieldErrors {
  return collect(
    checkText(`${at}.key`, key, qualifiedNameProblems),
    requireEnum(`${at}.operator`, operator, ['Equal', 'Exists']),
    checkText(
      `${at}.value`,
      value,
      operator === 'Exists' ? () => ['must be empty for operator `Exists`'] : labelValueProblems,
    ),
    checkEnum(`${at}.effect`, effect, taintEffects),
  )
}

export function configProblems(at: string, { opaque }: DeviceClassConfiguration): FieldErrors {
  if (!opaque) return [required(`${at}.opaque`)]
  return collect(
    requireText(`${at}.opaque.driver`, opaque.driver, driverProblems),
    opaque.parameters
      ? rawObjectProblems(`${at}.opaque.parameters`, opaque.parameters)
      : required(`${at}.opaque.parameters`),
  )
}

export function rawObjectProblems(field: string, value: unknown): FieldErrors {
  if (typeof value !== 'object' || Array.isArray(value))
    return [invalidValue(field, '<value omitted>', 'must be a valid JSON object')]
  return checkLength(field, stringifyJson(value), parameterBytesMax)
}

export function requestReferenceProblems(
  field: string,
  names: readonly string[] | undefined,
  claim: DeviceClaim,
): FieldErrors {
  return collect(
    checkCount(field, names, claimDevicesMax),
    checkUnique(field, names),
    checkEach(field, names, (at, name) => requestNameProblems(at, name, claim)),
  )
}

export function requestNameProblems(
  field: string,
  text: string,
  { requests = [] }: DeviceClaim,
): FieldErrors {
  const isKnown = requests.some(
    ({ name, firstAvailable }) =>
      name === text || firstAvailable?.some((alternative) => `${name}/${alternative.name}` === text),
  )
  const message =
    "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
  return isKnown ? [] : [invalidValue(field, text, message)]
}
