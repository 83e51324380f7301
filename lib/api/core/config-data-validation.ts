/**
 * Validation shared by ConfigMap and Secret: keys, size and immutability.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import type { FieldError } from '../meta/field-error.ts'
import { forbiddenField, invalidValue, tooLong } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { configMapKeyProblems } from '../meta/names.ts'

/** The maximum total size of all values. */
const dataMaxBytes = 1024 * 1024

type Data = { readonly [key: string]: string } | undefined

export function validateKeys(data: Data, field: string): FieldError[] {
  return Object.keys(data ?? {}).flatMap((key) =>
    configMapKeyProblems(key).map((text) => invalidValue(`${field}[${key}]`, key, text)),
  )
}

/** The decoded length of a base64 string. */
export function base64Bytes(text: string): number {
  const padding = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0
  return Math.floor((text.length * 3) / 4) - padding
}

export function sizeProblems(bytes: number, field: string): FieldError[] {
  return bytes > dataMaxBytes ? [tooLong(field, dataMaxBytes)] : []
}

interface ImmutableData {
  readonly immutable?: boolean | undefined
  readonly data?: Data
  readonly binaryData?: Data
}

const immutableText = 'field is immutable when `immutable` is set'

/** Rejects changes to an object that is marked `immutable`. */
export function validateImmutable(next: ImmutableData, previous: ImmutableData): FieldError[] {
  if (previous.immutable !== true) return []
  const problems: FieldError[] = []
  if (next.immutable !== true) problems.push(forbiddenField('immutable', immutableText))
  for (const field of ['data', 'binaryData'] as const) {
    if (!deepEqual(next[field] ?? {}, previous[field] ?? {}))
      problems.push(forbiddenField(field, immutableText))
  }
  return problems
}
