/**
 * Validates the spec of a PersistentVolumeClaim or claim template.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePersistentVolumeClaimSpec).
 */
import { checkText, collect, type Problems, requireText } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import { tryParseQuantity } from '../meta/quantity.ts'
import type { PersistentVolumeClaimSpec, TypedLocalObjectReference } from '../types.ts'
import { validateAccessModes } from './access-modes.ts'

const volumeModes = ['Block', 'Filesystem']

export function volumeModeProblems(mode: string | undefined, field: string): readonly FieldError[] {
  return mode === undefined || volumeModes.includes(mode) ? [] : [notSupported(field, mode, volumeModes)]
}

/** Validates a class name if one is set. */
export function classNameProblems(name: string | undefined, field: string): readonly FieldError[] {
  return name === undefined || name === ''
    ? []
    : dns1123SubdomainProblems(name).map((text) => invalidValue(field, name, text))
}

export function validateClaimSpec(
  spec: PersistentVolumeClaimSpec | undefined,
  field: string,
): readonly FieldError[] {
  if (spec === undefined) return [required(field)]
  const storage = spec.resources?.requests?.['storage']
  const quantity = tryParseQuantity(storage)
  const problems = [
    ...validateAccessModes(spec.accessModes, `${field}.accessModes`),
    ...validateLabelSelector(spec.selector, `${field}.selector`),
    ...dataSourceProblems(`${field}.dataSource`, spec.dataSource),
    ...dataSourceProblems(`${field}.dataSourceRef`, spec.dataSourceRef),
    ...classNameProblems(spec.storageClassName, `${field}.storageClassName`),
    ...volumeModeProblems(spec.volumeMode, `${field}.volumeMode`),
  ]
  const { dataSource, dataSourceRef } = spec
  if (dataSource && dataSourceRef && !deepEqual(dataSource, dataSourceRef))
    problems.push(invalidValue(field, `${field}.dataSource`, 'must match dataSourceRef'))
  if (storage === undefined) problems.push(required(`${field}.resources[storage]`))
  else if (quantity === undefined || quantity.nano <= 0n)
    problems.push(invalidValue(`${field}.resources[storage]`, String(storage), 'must be greater than zero'))
  return problems
}

function dataSourceProblems(at: string, source: TypedLocalObjectReference | undefined): Problems {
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
