/**
 * Evaluates the `matchConditions` of a webhook or policy. A false condition takes precedence over errors in
 * the others.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/matchconditions/matcher.go.
 */
import { requestType } from '../../../lib/api/admissionregistration/expressions.ts'
import { CelError, CostError } from '../../../lib/api/cel/errors.ts'
import { CostMeter } from '../../../lib/api/cel/runtime-cost.ts'
import type { Variables } from '../../../lib/api/cel/evaluator.ts'
import { authorizerValue } from '../../../lib/api/cel/library/authorizer.ts'
import { costPerObjectMax } from '../../../lib/api/cel/program.ts'
import type { CelProgram } from '../../../lib/api/cel/program.ts'
import { fromJson } from '../../../lib/api/cel/values.ts'
import type { CelValue } from '../../../lib/api/cel/values.ts'
import type { CostListener, Kind } from '../../../lib/api/kind.ts'
import type { Attributes } from '../plugin.ts'
import { admissionRequest } from './admission-request.ts'
import type { AuthorizationCache } from './authorization-cache.ts'

export interface CompiledCondition {
  readonly name: string
  readonly program: CelProgram
}

export type Matching =
  | { readonly outcome: 'matches' }
  | { readonly outcome: 'excluded' }
  | { readonly outcome: 'failed'; readonly message: string }

/** The variables available to every expression: `object`, `oldObject`, `request` and `authorizer`. */
export function requestVariables(
  attributes: Attributes,
  kind: Kind,
  decisions: AuthorizationCache,
): Variables {
  const known = new Map<string, CelValue>()
  const make = (name: string): CelValue | undefined => {
    switch (name) {
      case 'object':
        return attributes.object === undefined ? null : fromJson(attributes.object)
      case 'oldObject':
        return attributes.oldObject === undefined ? null : fromJson(attributes.oldObject)
      case 'request':
        return fromJson(admissionRequest(attributes, kind), requestType)
      case 'authorizer': {
        const { group, resource } = kind
        const { subresource, namespace, name: objectName } = attributes
        return authorizerValue(decisions.checkAccess, {
          group,
          resource,
          subresource,
          namespace,
          name: objectName,
        })
      }
      default:
        return undefined
    }
  }
  return (name) => {
    const value = known.get(name) ?? make(name)
    if (value !== undefined) known.set(name, value)
    return value
  }
}

export async function evaluateConditions(
  conditions: readonly CompiledCondition[],
  variables: Variables,
  decisions: AuthorizationCache,
  onCost: CostListener | undefined,
): Promise<Matching> {
  if (conditions.length === 0) return { outcome: 'matches' }
  return await decisions.settle((): Matching => {
    const meter = new CostMeter(costPerObjectMax, onCost)
    const failures: string[] = []
    for (const { program } of conditions) {
      try {
        if (program.evaluate(variables, meter) === false) return { outcome: 'excluded' }
      } catch (error) {
        if (!(error instanceof CelError || error instanceof CostError)) throw error
        failures.push(`expression '${program.text}' resulted in error: ${error.message}`)
        if (error instanceof CostError) break
      }
    }
    if (failures.length === 0) return { outcome: 'matches' }
    return {
      outcome: 'failed',
      message: failures.length === 1 ? (failures[0] ?? '') : `[${failures.join(', ')}]`,
    }
  })
}
