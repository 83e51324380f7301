/** From Kubernetes 1.36, a custom resource's numbers must fit the formats `int32` and `float`. */
import type { Features } from '../features.ts'
import { type FieldError, invalidValue } from '../meta/field-error.ts'
import { isArray, isObject } from '../meta/json.ts'
import { fieldSchema, type CrdSchema } from './json-schema.ts'

const floatMax = 3.402_823_466_385_288_6e38

/**
 * Reports the numbers that do not fit their format. A value is tolerated if `previous` has the same value at
 * the same path.
 */
export function numberFormatProblems(
  { minor }: Features,
  schema: CrdSchema,
  next: unknown,
  previous?: unknown,
): readonly FieldError[] {
  const problems: FieldError[] = []
  const visit = (value: unknown, old: unknown, own: CrdSchema | undefined, path: string): void => {
    if (own === undefined || value === old) return
    if (isArray(value))
      for (const [index, item] of value.entries())
        visit(item, isArray(old) ? old[index] : undefined, own.items, `${path}[${index}]`)
    else if (isObject(value))
      for (const name of Object.keys(value))
        visit(
          value[name],
          isObject(old) ? old[name] : undefined,
          fieldSchema(own, name),
          path === '' ? name : `${path}.${name}`,
        )
    else if (!fits(Number(value), own))
      problems.push(invalidValue(path, value, `must be of type ${own.type} with format ${own.format}`))
  }
  if (minor >= 36) visit(next, previous, schema, '')
  return problems
}

function fits(value: number, { type, format }: CrdSchema): boolean {
  if (type === 'integer' && format === 'int32') return !(value < -(2 ** 31) || value >= 2 ** 31)
  return !(type === 'number' && format === 'float' && Math.abs(value) > floatMax)
}
