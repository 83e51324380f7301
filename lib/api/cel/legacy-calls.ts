/**
 * Keeps three kinds of call working that Kubernetes refuses to compile, and that earlier releases of Skedia
 * have stored: `timestamp('2024-01-01')`, `duration(5)`, and a template such as `'%f'.format([1])` whose
 * argument has another type.
 */
import type { CheckedExpression } from './checker.ts'
import type { Expression } from './expression.ts'
import { globalFunction, memberFunction, type Overload } from './function-table.ts'
import { listArgument, textArgument, traversalCost } from './library/arguments.ts'
import { formatTemplate } from './library/formatting.ts'
import { templateProblem } from './portability.ts'
import { Duration, parseSchemaTimestamp } from './time.ts'

const coercingFormat = memberFunction('format', {
  parameters: 'string, list(dyn)',
  result: 'string',
  run: (template, args) => formatTemplate(textArgument(template), listArgument(args), { isCoercing: true }),
  cost: traversalCost(),
})

function legacyOverload(call: Expression, { types }: CheckedExpression): Overload | undefined {
  if (templateProblem(call, types) !== undefined) return coercingFormat
  if (call.node !== 'call' || call.args[0]?.node !== 'literal') return undefined
  const { value } = call.args[0]
  if (call.name === 'duration' && typeof value === 'bigint')
    return globalFunction('duration', {
      parameters: 'int',
      result: 'duration',
      run: () => new Duration(value),
    })
  if (call.name !== 'timestamp' || typeof value !== 'string') return undefined
  const time = value.includes('T') && !value.endsWith('z') ? undefined : parseSchemaTimestamp(value)
  return time && globalFunction('timestamp', { parameters: 'string', result: 'timestamp', run: () => time })
}

export function withLegacyCalls(checked: CheckedExpression): CheckedExpression {
  const overloads = new Map(checked.overloads)
  for (const call of checked.overloads.keys()) {
    const overload = legacyOverload(call, checked)
    if (overload) overloads.set(call, [overload])
  }
  return { ...checked, overloads }
}
