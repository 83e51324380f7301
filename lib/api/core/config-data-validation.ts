/**
 * Validation shared by ConfigMap and Secret: keys, size and immutability.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import { checkText, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, tooLong } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { configMapKeyProblems } from '../meta/names.ts'

/** The maximum total size of all values. */
const dataMaxBytes = 1024 * 1024

type Data = { readonly [key: string]: string } | undefined

export function validateKeys(data: Data, field: string): FieldErrors {
  return Object.keys(data ?? {}).flatMap((key) => checkText(`${field}[${key}]`, key, configMapKeyProblems))
}

/** The decoded length of a base64 string. */
export function base64Bytes(text: string): number {
  const padding = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0
  return Math.floor((text.length * 3) / 4) - padding
}

export function sizeProblems(bytes: number, field: string): FieldErrors {
  return bytes > dataMaxBytes ? [tooLong(field, dataMaxBytes)] : []
}

interface ImmutableData {
  readonly immutable?: boolean | undefined
  readonly data?: Data
  readonly binaryData?: Data
}

const immutableText = 'field is immutable when `immutable` is set'

/** Rejects changes to an object that is marked `immutable`. */
export function validateImmutable(next: ImmutableData, previous: ImmutableData): FieldErrors {
  if (previous.immutable !== true) return []
  return (['immutable', 'data', 'binaryData'] as const)
    .filter((field) => !deepEqual(next[field] ?? {}, previous[field] ?? {}))
    .map((field) => forbiddenField(field, immutableText))
}
