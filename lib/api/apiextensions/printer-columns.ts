/**
 * Printer columns for custom resources. The default is Name and Age.
 *
 * Source: apiextensions-apiserver pkg/registry/customresource/tableconvertor.
 */
import type { TableColumn, KubeObject } from '../kind.ts'
import { ageColumn, nameColumn } from '../meta/columns.ts'
import { isInteger, isNumber } from '../meta/int64.ts'
import { type JsonPath, JsonPathError, parseJsonPath } from '../meta/json-path.ts'
import { stringifyJson } from '../meta/json-text.ts'
import { age, parseApiTime } from '../meta/time.ts'
import type { CustomResourceColumnDefinition } from '../types.ts'

type Cell = string | number | boolean | null
const types = ['string', 'integer', 'number', 'boolean', 'date'] as const

export function printerColumns(
  definitions: readonly CustomResourceColumnDefinition[] | undefined,
): readonly TableColumn<KubeObject>[] {
  if (definitions === undefined || definitions.length === 0) return [nameColumn(), ageColumn()]
  return [nameColumn(), ...definitions.flatMap(columnOf)]
}

/** A column with an invalid JSONPath is omitted. */
function columnOf(definition: CustomResourceColumnDefinition): readonly TableColumn<KubeObject>[] {
  const { name, jsonPath, format = '', priority = 0 } = definition
  const path = readPath(jsonPath)
  const type = types.find((one) => one === definition.type)
  if (path === undefined || type === undefined) return []
  const description =
    definition.description ?? `Custom resource definition column (in JSONPath format): ${jsonPath}`
  const cell = (object: KubeObject, nowMs: number) => cellOf(path(object)[0], type, nowMs)
  return [{ name, type, format, description, priority, cell }]
}

function readPath(text: string): JsonPath | undefined {
  try {
    return parseJsonPath(text)
  } catch (error) {
    if (error instanceof JsonPathError) return undefined
    throw error
  }
}

function cellOf(value: unknown, type: (typeof types)[number], nowMs: number): Cell {
  if (value === undefined || value === null) return null
  switch (type) {
    case 'string':
      return typeof value === 'string' ? value : stringifyJson(value)
    case 'integer':
      if (isInteger(value)) return value
      return typeof value === 'number' ? Math.trunc(value) : null
    case 'number':
      return isNumber(value) ? value : null
    case 'boolean':
      return typeof value === 'boolean' ? value : null
    case 'date':
      if (typeof value !== 'string') return null
      return parseApiTime(value) === undefined ? '<invalid>' : age(value, nowMs)
  }
}
