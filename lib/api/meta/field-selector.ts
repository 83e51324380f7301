/**
 * Field selectors, such as `status.phase!=Failed,spec.nodeName=n1`. Each kind lists its supported fields in
 * `selectableFields`.
 *
 * Source: k8s.io/apimachinery pkg/fields; for the errors, pkg/runtime and each group's conversion.go.
 */
import type { Kind, KubeObject } from '../kind.ts'
import type { Named } from '../persisted.ts'
import { SelectorError } from './selector.ts'

export interface FieldRequirement {
  readonly field: string
  readonly operator: '=' | '!='
  readonly value: string
}

/** All requirements must hold; an empty list selects everything. */
export type FieldSelector = readonly FieldRequirement[]

function splitTerms(text: string): string[] {
  const terms: string[] = []
  let start = 0
  for (let i = 0; i < text.length; i += 1) {
    if (text[i] === '\\') {
      i += 1
    } else if (text[i] === ',') {
      terms.push(text.slice(start, i))
      start = i + 1
    }
  }
  terms.push(text.slice(start))
  return terms.filter((term) => term !== '')
}

function unescapeValue(text: string): string {
  let value = ''
  for (let i = 0; i < text.length; i += 1) {
    const letter = text[i] ?? ''
    if (letter === '\\') {
      i += 1
      const escaped = text[i]
      if (escaped !== '\\' && escaped !== ',' && escaped !== '=') {
        throw new SelectorError(`invalid escape sequence: \\${escaped ?? ''}`)
      }
      value += escaped
    } else if (letter === '=' || letter === ',') {
      throw new SelectorError(`unescaped special character in value: ${letter}`)
    } else {
      value += letter
    }
  }
  return value
}

function parseTerm(term: string): FieldRequirement {
  const match = /^([^=!]*)(!=|==|=)(.*)$/s.exec(term)
  if (match === null) throw new SelectorError(`invalid selector: '${term}'; can't understand '${term}'`)
  const [, field = '', operator = '=', value = ''] = match
  return { field, operator: operator === '!=' ? '!=' : '=', value: unescapeValue(value) }
}

/**
 * An empty string selects everything.
 * @throws SelectorError
 */
export function parseFieldSelector(text: string): FieldSelector {
  return splitTerms(text).map(parseTerm)
}

/** Whether all requirements match the values returned by `fieldText`. */
export function matchesFields(selector: FieldSelector, fieldText: (field: string) => string): boolean {
  return selector.every(({ field, operator, value }) => (fieldText(field) === value) === (operator === '='))
}

/** The string value of a selectable field, or an empty string if the kind does not support it. */
export function fieldText<T = KubeObject>(
  kind: Pick<Kind<T>, 'selectableFields'>,
  object: Named<T>,
  field: string,
): string {
  if (field === 'metadata.name') return object.metadata.name
  if (field === 'metadata.namespace') return object.metadata.namespace ?? ''
  return kind.selectableFields[field]?.(object) ?? ''
}

/** Returns the message for a 400 response if the selector uses a field that the kind does not support. */
export function fieldSelectorProblem(
  kind: { readonly namespaced: boolean; readonly selectableFields: Readonly<Record<string, unknown>> },
  selector: FieldSelector,
): string | undefined {
  const hasOwnFields = Object.keys(kind.selectableFields).length > 0
  for (const { field } of selector) {
    if (field === 'metadata.name') continue
    if (field === 'metadata.namespace' && kind.namespaced) continue
    if (Object.hasOwn(kind.selectableFields, field)) continue
    return hasOwnFields
      ? `field label not supported: ${field}`
      : `"${field}" is not a known field selector: only "metadata.name", "metadata.namespace"`
  }
  return undefined
}

/** The exact value that a selector requires for a field, if any. Used to optimize single-object watches. */
export function requiredValue(selector: FieldSelector, field: string): string | undefined {
  return selector.find((requirement) => requirement.field === field && requirement.operator === '=')?.value
}
