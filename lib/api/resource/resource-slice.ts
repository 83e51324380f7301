/** ResourceSlice (resource.k8s.io/v1): devices that a driver offers, as a part of a pool (KEP-4381). */
import { immutableProblems } from '../apps/workload-validation.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import {
  checkCount,
  checkEach,
  checkBounds,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123LabelProblems } from '../meta/names.ts'
import type { Device, ResourceSlice } from '../types.ts'
import { counterProblems, deviceProblems, placementProblems } from './device-validation.ts'
import { driverProblems, poolProblems } from './names.ts'

export const sliceDevicesMax = 128

function validate({ spec }: ResourceSlice): FieldErrors {
  const { pool, devices, sharedCounters, nodeSelector } = spec
  const isAdvanced = devices?.some(
    ({ taints, consumesCounters }) => taints?.length || consumesCounters?.length,
  )
  return collect(
    requireText('spec.driver', spec.driver, driverProblems),
    requireText('spec.pool.name', pool.name, poolProblems),
    checkBounds('spec.pool.resourceSliceCount', pool.resourceSliceCount, 1),
    checkBounds('spec.pool.generation', pool.generation, 0),
    placementProblems('spec', spec),
    nodeSelector &&
      nodeSelector.nodeSelectorTerms?.length !== 1 &&
      invalidValue(
        'spec.nodeSelector.nodeSelectorTerms',
        nodeSelector.nodeSelectorTerms,
        'must have exactly one node selector term',
      ),
    devices &&
      sharedCounters &&
      invalidValue('spec', '', 'only one of `sharedCounters` or `devices` is allowed'),
    checkCount('spec.devices', devices, isAdvanced ? sliceDevicesMax / 2 : sliceDevicesMax),
    checkUnique('spec.devices', devices, 'name'),
    checkEach('spec.devices', devices, (at, device) =>
      deviceProblems(at, device, spec.perDeviceNodeSelection === true),
    ),
    checkCount('spec.sharedCounters', sharedCounters, 8),
    checkUnique('spec.sharedCounters', sharedCounters, 'name'),
    checkEach('spec.sharedCounters', sharedCounters, (at, { name, counters }) =>
      collect(
        requireText(`${at}.name`, name, dns1123LabelProblems),
        counterProblems(`${at}.counters`, counters),
      ),
    ),
  )
}

function setDefaults(slice: ResourceSlice): ResourceSlice {
  const spec = withDefaults(slice.spec ?? {}, { driver: '' })
  const pool = withDefaults(spec.pool ?? {}, { name: '', generation: 0, resourceSliceCount: 0 })
  // Drop an empty list, unless both lists are set. That combination is invalid, and validation must still see
  // it.
  const kept = <T>(list: readonly T[] | undefined) =>
    list?.length || (spec.devices && spec.sharedCounters) ? list : undefined
  return withFields(slice, {
    spec: withFields(spec, {
      pool,
      devices: mapList(kept(spec.devices), setDeviceDefaults),
      sharedCounters: kept(spec.sharedCounters),
    }),
  })
}

function setDeviceDefaults(device: Device): Device {
  const withEach = <T extends object>(
    map: Readonly<Record<string, T>> | undefined,
    field: keyof T & string,
    quantity: string,
  ) =>
    map && Object.values(map).some((one) => one[field] === undefined)
      ? Object.fromEntries(Object.entries(map).map(([name, one]) => [name, { [field]: quantity, ...one }]))
      : map
  return withFields(device, {
    capacity: withEach(device.capacity, 'value', '0'),
    consumesCounters: mapList(device.consumesCounters, (one) =>
      withFields(one, { counters: withEach(one.counters, 'value', '0') }),
    ),
    nodeAllocatableResourceMappings: withEach(
      device.nodeAllocatableResourceMappings,
      'allocationMultiplier',
      '1',
    ),
  })
}

export const resourceSlices = defineKind<ResourceSlice>({
  group: 'resource.k8s.io',
  version: 'v1',
  gate: 'DynamicResourceAllocation',
  kind: 'ResourceSlice',
  resource: 'resourceslices',
  namespaced: false,
  definition: 'io.k8s.api.resource.v1.ResourceSlice',
  deletionReturnsObject: true,
  hasGeneration: true,
  setDefaults,
  validate,
  validateUpdate: ({ spec: next }, { spec: previous }) => [
    ...immutableProblems(next.pool.name, previous.pool.name, 'spec.pool.name'),
    ...immutableProblems(next.driver, previous.driver, 'spec.driver'),
    ...immutableProblems(next.nodeName, previous.nodeName, 'spec.nodeName'),
  ],
  columns: [
    nameColumn(),
    column('Node', 'The node that has the devices.', ({ spec }) => spec?.nodeName ?? ''),
    column('Driver', 'The driver that offers them.', ({ spec }) => spec?.driver ?? ''),
    column('Pool', 'The pool that the slice is a part of.', ({ spec }) => spec?.pool?.name ?? ''),
    ageColumn(),
  ],
  selectableFields: {
    'spec.nodeName': ({ spec }) => spec?.nodeName ?? '',
    'spec.driver': ({ spec }) => spec?.driver ?? '',
  },
})
