/** Rules from which a layer builds the validation of its saved scenarios. */
import {
  choiceParameter,
  faultKinds,
  fieldsOfKind,
  type FaultParameter,
  processOrRole,
  triggers,
  wholeNumber,
} from '../../lib/faults/fault.ts'

/** @throws RangeError that names `path` */
export type ValueRule = (value: unknown, path: string) => void

export function rule(expected: string, holds: (value: unknown) => boolean): ValueRule {
  return (value, path) => {
    if (!holds(value))
      throw new RangeError(`${path} must be ${expected}, found ${JSON.stringify(value) ?? 'nothing'}`)
  }
}

const ruleOf = ({ expected, accepts }: FaultParameter<unknown>): ValueRule => rule(expected, accepts)
export const oneOf = (choices: readonly unknown[]): ValueRule => ruleOf(choiceParameter(choices))
export const matching = (expected: string, pattern: RegExp): ValueRule =>
  rule(expected, (value) => typeof value === 'string' && pattern.test(value))
export const between = (min: number, max: number): ValueRule => ruleOf(wholeNumber(min, max, []))
export const optional =
  (inner: ValueRule): ValueRule =>
  (value, path) =>
    value === undefined ? undefined : inner(value, path)

function fieldsOf(value: unknown, path: string): ReadonlyMap<string, unknown> {
  rule('an object', () => typeof value === 'object' && value !== null && !Array.isArray(value))(value, path)
  return new Map(Object.entries(value ?? {}))
}

export function recordRule(rules: Readonly<Record<string, ValueRule>>): ValueRule {
  return (value, path) => {
    const fields = fieldsOf(value, path)
    for (const [name, check] of Object.entries(rules)) check(fields.get(name), `${path}.${name}`)
    for (const name of fields.keys()) oneOf(Object.keys(rules))(name, `each field of ${path}`)
  }
}

export const scenarioMsMax = 3_600_000
export const time = between(0, scenarioMsMax)

function checkFault(value: unknown, path: string): void {
  const kind = fieldsOf(value, path).get('kind')
  const fields = Object.entries({ target: processOrRole, ...fieldsOfKind(String(kind)) })
  recordRule({
    kind: oneOf(Object.keys(faultKinds)),
    ...Object.fromEntries(fields.map(([name, parameter]) => [name, ruleOf(parameter)])),
    atMs: time,
    durationMs: time,
    when: optional(oneOf(Object.keys(triggers))),
  })(value, path)
}

export function listRule(item: ValueRule): ValueRule {
  return (items, path) => {
    rule('a list', Array.isArray)(items, path)
    for (const [index, each] of Object.entries(items ?? [])) item(each, `${path}[${index}]`)
  }
}

/** Checks the fields that every scenario has, and the layer's own. @throws RangeError */
export function checkScenario(
  value: unknown,
  scopes: readonly string[],
  own: Readonly<Record<string, ValueRule>>,
): void {
  const seed = matching('a whole number in quotes', /^-?\d+$/)
  recordRule({ scope: oneOf(scopes), seed, ...own, schedule: listRule(checkFault) })(value, 'scenario')
}
