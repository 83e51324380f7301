/** ResourceClaim (resource.k8s.io/v1): a request for devices, and the devices allocated to it (KEP-4381). */
import { immutableProblems } from '../apps/workload-validation.ts'
import { validateNodeSelector } from '../core/scheduling-validation.ts'
import { allMetadata } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import {
  checkCount,
  checkEach,
  checkLength,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue } from '../meta/field-error.ts'
import { mapFields } from '../meta/field-pattern.ts'
import { ipBlockProblems } from '../meta/ip-validation.ts'
import { isObject, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateConditions } from '../meta/status-validation.ts'
import type {
  AllocatedDeviceStatus,
  AllocationResult,
  DeviceClaim,
  ResourceV1ResourceClaim,
} from '../types.ts'
import {
  claimDevicesMax,
  claimSpecProblems,
  configProblems,
  rawObjectProblems,
  requestReferenceProblems,
  requestNameProblems,
  setClaimSpecDefaults,
} from './claim-spec.ts'
import { bindingConditionProblems } from './device-validation.ts'
import { deviceIdOf, type DeviceName, deviceNameProblems } from './names.ts'

type Claim = ResourceV1ResourceClaim

/** The number of pods that can share a claim. */
export const consumersMax = 256

/** Identifies one allocation of a device. A shared device has several allocations. */
export function shareIdOf(share: DeviceName & { readonly shareID?: string | undefined }): string {
  return `${deviceIdOf(share)}/${share.shareID ?? ''}`
}

function setDefaults(claim: Claim): Claim {
  return mapFields(
    withFields(claim, { spec: setClaimSpecDefaults(claim.spec) }),
    'status.allocation.devices.results.*.tolerations.*',
    (toleration) => (isObject(toleration) ? withDefaults(toleration, { operator: 'Equal' }) : toleration),
  )
}

/**
 * Drops the statuses of devices that are being deallocated, so that the scheduler does not have to remove
 * them.
 */
function prepareForStatusUpdate(next: Claim, previous: Claim): Claim {
  const { status } = next
  if (!status?.devices) return next
  const isAllocated = Boolean(status.allocation)
  if (isAllocated) return next
  const released = previous.status?.allocation?.devices?.results?.map(shareIdOf) ?? []
  const left = status.devices.filter((device) => !released.includes(shareIdOf(device)))
  return withFields(next, { status: withFields(status, { devices: left.length > 0 ? left : undefined }) })
}

function shareIdProblems(id: string): readonly string[] {
  return /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(id) ? [] : ['must be a UUID in lower case']
}

function validateStatusUpdate({ metadata, spec, status = {} }: Claim, previous: Claim): FieldErrors {
  const { allocation, reservedFor = [], devices } = status
  const before = previous.status ?? {}
  const hasNewConsumer = reservedFor.some(
    ({ uid }) => !before.reservedFor?.some((known) => known.uid === uid),
  )
  const allocated = allocation?.devices?.results?.map(shareIdOf) ?? []
  const field = 'status.reservedFor'
  return collect(
    checkCount(field, reservedFor, consumersMax),
    checkUnique(field, reservedFor, 'uid'),
    checkEach(field, reservedFor, (at, consumer) =>
      (['resource', 'name', 'uid'] as const).flatMap((name) => requireText(`${at}.${name}`, consumer[name])),
    ),
    reservedFor.length > 0 &&
      !allocation &&
      forbiddenField(field, 'may not be specified when `allocation` is not set'),
    hasNewConsumer &&
      metadata.deletionTimestamp !== undefined &&
      forbiddenField(field, 'new entries may not be added while `deletionTimestamp` is set'),
    allocation && before.allocation && immutableProblems(allocation, before.allocation, 'status.allocation'),
    allocation && allocationProblems('status.allocation', allocation, spec.devices ?? {}),
    checkUnique('status.devices', devices?.map(shareIdOf)),
    checkEach('status.devices', devices, (at, device) =>
      collect(
        !allocated.includes(shareIdOf(device)) &&
          invalidValue(at, deviceIdOf(device), 'must be an allocated device in the claim'),
        deviceStatusProblems(at, device),
      ),
    ),
  )
}

function allocationProblems(
  at: string,
  { devices = {}, nodeSelector }: AllocationResult,
  claim: DeviceClaim,
): FieldErrors {
  return collect(
    checkCount(`${at}.devices.results`, devices.results, claimDevicesMax),
    checkEach(`${at}.devices.results`, devices.results, (field, result) =>
      collect(
        requestNameProblems(`${field}.request`, result.request, claim),
        deviceNameProblems(field, result),
        bindingConditionProblems(field, result),
        checkText(`${field}.shareID`, result.shareID, shareIdProblems),
      ),
    ),
    checkCount(`${at}.devices.config`, devices.config, 2 * claimDevicesMax),
    checkEach(`${at}.devices.config`, devices.config, (field, config) =>
      collect(
        requireEnum(`${field}.source`, config.source, ['FromClaim', 'FromClass']),
        requestReferenceProblems(`${field}.requests`, config.requests, claim),
        configProblems(field, config),
      ),
    ),
    nodeSelector && validateNodeSelector(`${at}.nodeSelector`, nodeSelector),
  )
}

function deviceStatusProblems(
  at: string,
  { conditions, data, networkData = {}, shareID }: AllocatedDeviceStatus,
): FieldErrors {
  const network = `${at}.networkData`
  return collect(
    checkText(`${at}.shareID`, shareID, shareIdProblems),
    checkCount(`${at}.conditions`, conditions, 8),
    validateConditions(conditions, `${at}.conditions`),
    data && rawObjectProblems(`${at}.data`, data),
    checkLength(`${network}.interfaceName`, networkData.interfaceName, 256),
    checkLength(`${network}.hardwareAddress`, networkData.hardwareAddress, 128),
    checkCount(`${network}.ips`, networkData.ips, 16),
    checkUnique(`${network}.ips`, networkData.ips),
    checkEach(`${network}.ips`, networkData.ips, ipBlockProblems),
  )
}

function stateText({ metadata, status }: Claim): string {
  const isDeleted = metadata.deletionTimestamp !== undefined
  const states = {
    deleted: isDeleted,
    pending: !isDeleted && !status?.allocation,
    allocated: status?.allocation,
    reserved: status?.reservedFor?.length,
  }
  return Object.entries(states)
    .filter(([, applies]) => applies)
    .map(([state]) => state)
    .join(',')
}

export const resourceClaims = defineKind<Claim>({
  group: 'resource.k8s.io',
  version: 'v1',
  gate: 'DynamicResourceAllocation',
  kind: 'ResourceClaim',
  resource: 'resourceclaims',
  namespaced: true,
  definition: 'io.k8s.api.resource.v1.ResourceClaim',
  deletionReturnsObject: true,
  hasStatus: true,
  statusKeeps: allMetadata,
  setDefaults,
  prepareForStatusUpdate,
  validate: ({ spec }, features) => claimSpecProblems('spec', spec, features),
  // Skip `validate` on updates. The spec is immutable, so its selectors need not be compiled again.
  judgesChanges: true,
  validateUpdate: (next, previous) => immutableProblems(next.spec, previous.spec, 'spec'),
  validateStatusUpdate,
  columns: [
    nameColumn(),
    column('State', 'Whether the claim is allocated and in use.', stateText),
    ageColumn(),
  ],
})
