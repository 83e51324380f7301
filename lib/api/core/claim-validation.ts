/**
 * Validates the spec of a PersistentVolumeClaim or claim template.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePersistentVolumeClaimSpec).
 */
import { checkEnum, checkText, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import { tryParseQuantity } from '../meta/quantity.ts'
import type { PersistentVolumeClaimSpec, TypedLocalObjectReference } from '../types.ts'
import { validateAccessModes } from './access-modes.ts'

export function volumeModeProblems(mode: string | undefined, field: string): FieldErrors {
  return checkEnum(field, mode, ['Block', 'Filesystem'])
}

/** Validates a class name if one is set. */
export function classNameProblems(name: string | undefined, field: string): FieldErrors {
  return checkText(field, name || undefined, dns1123SubdomainProblems)
}

export function validateClaimSpec(spec: PersistentVolumeClaimSpec | undefined, field: string): FieldErrors {
  if (spec === undefined) return [required(field)]
  const { dataSource, dataSourceRef } = spec
  const at = `${field}.resources[storage]`
  const storage = spec.resources?.requests?.['storage']
  const isPositive = (tryParseQuantity(storage)?.nano ?? 0n) > 0n
  return collect(
    validateAccessModes(spec.accessModes, `${field}.accessModes`),
    validateLabelSelector(spec.selector, `${field}.selector`),
    dataSourceProblems(`${field}.dataSource`, dataSource),
    dataSourceProblems(`${field}.dataSourceRef`, dataSourceRef),
    classNameProblems(spec.storageClassName, `${field}.storageClassName`),
    volumeModeProblems(spec.volumeMode, `${field}.volumeMode`),
    dataSource &&
      dataSourceRef &&
      !deepEqual(dataSource, dataSourceRef) &&
      invalidValue(field, `${field}.dataSource`, 'must match dataSourceRef'),
    storage === undefined
      ? required(at)
      : !isPositive && invalidValue(at, String(storage), 'must be greater than zero'),
  )
}

function dataSourceProblems(at: string, source: TypedLocalObjectReference | undefined): FieldErrors {
  if (source === undefined) return []
  return collect(
    requireText(`${at}.name`, source.name),
    requireText(`${at}.kind`, source.kind),
    source.apiGroup
      ? checkText(`${at}.apiGroup`, source.apiGroup, dns1123SubdomainProblems)
      : source.kind !== 'PersistentVolumeClaim' &&
          invalidValue(
            at,
            source.kind,
            "must be 'PersistentVolumeClaim' when referencing the default apiGroup",
          ),
  )
}
