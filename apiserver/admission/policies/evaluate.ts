/**
 * Evaluates an admission policy for one request and one parameter object.
 *
 * The policy's expressions share a cost budget. Evaluation errors are handled according to `failurePolicy`.
 * Source: k8s.io/apiserver pkg/admission/plugin/policy/validating/validator.go,
 * pkg/admission/plugin/cel/condition.go.
 */
import type {
  PolicyPreamble,
  PolicyProgram,
  ValidationProgram,
} from '../../../lib/api/admissionregistration/policy-program.ts'
import { CelError, CostError } from '../../../lib/api/cel/errors.ts'
import type { Variables } from '../../../lib/api/cel/evaluator.ts'
import { costPerCallMax, costPerObjectMax, type CelProgram } from '../../../lib/api/cel/program.ts'
import { CostMeter } from '../../../lib/api/cel/runtime-cost.ts'
import { CelMap, type CelValue, toJson } from '../../../lib/api/cel/values.ts'
import type { CostListener } from '../../../lib/api/kind.ts'

const messageBytesMax = 5 * 1024
const outOfBudgetMessage =
  'validation failed due to running out of cost budget, no further validation rules will be run'

/** A failed validation. */
interface Violation {
  /** The index into the policy's `validations`. Absent for an audit annotation. */
  readonly index?: number
  readonly message: string
  readonly reason: string
}

export interface PolicyOutcome {
  readonly violations: readonly Violation[]
  readonly annotations: readonly { readonly key: string; readonly value: string }[]
  /** Evaluation errors, which are subject to `failurePolicy`. */
  readonly failures: readonly Violation[]
}

/** The remaining cost budget shared by a policy's expressions. */
class Budget {
  readonly #onCost: CostListener | undefined
  #left = costPerObjectMax

  constructor(onCost: CostListener | undefined) {
    this.#onCost = onCost
  }

  /** Returns the value or an error message. */
  evaluate(
    program: CelProgram,
    variables: Variables,
  ): { readonly value: CelValue } | { readonly failure: string } {
    if (this.#left <= 0) return { failure: outOfBudgetMessage }
    const meter = new CostMeter(Math.min(costPerCallMax, this.#left), this.#onCost)
    try {
      return { value: program.evaluate(variables, meter) }
    } catch (error) {
      if (!(error instanceof CelError || error instanceof CostError)) throw error
      const text =
        error instanceof CostError && this.#left < costPerCallMax ? outOfBudgetMessage : error.message
      return { failure: `expression '${program.text}' resulted in error: ${text}` }
    } finally {
      this.#left -= meter.spent
    }
  }
}

/** Adds the policy's `variables`, which are evaluated lazily. */
function withPolicyVariables(policy: PolicyPreamble, given: Variables, budget: Budget): Variables {
  const fields = new Map<string, () => CelValue>()
  const own = CelMap.lazy(fields)
  const all: Variables = (name) => (name === 'variables' ? own : given(name))
  for (const { name, program } of policy.variables) {
    fields.set(name, () => {
      const result = budget.evaluate(program, all)
      if ('value' in result) return result.value
      throw new CelError(`composited variable "${name}" fails to evaluate: ${result.failure}`)
    })
  }
  return all
}

function messageOf({ validation, message }: ValidationProgram, variables: Variables, budget: Budget): string {
  const result = message === undefined ? { value: null } : budget.evaluate(message, variables)
  const text = 'value' in result && typeof result.value === 'string' ? result.value.trim() : ''
  if (text !== '' && text.length <= messageBytesMax && !text.includes('\n')) return text
  const fixed = (validation.message ?? '').trim()
  return fixed === '' ? `failed expression: ${validation.expression.trim()}` : fixed
}

/** Evaluates all validations and annotations of a policy. */
export function evaluateAdmissionPolicy(
  policy: PolicyProgram,
  given: Variables,
  onCost?: CostListener,
): PolicyOutcome {
  const budget = new Budget(onCost)
  const variables = withPolicyVariables(policy, given, budget)
  const violations: Violation[] = []
  const failures: Violation[] = []
  for (const [index, program] of policy.validations.entries()) {
    const result = budget.evaluate(program.program, variables)
    if ('failure' in result) {
      failures.push({ index, message: result.failure, reason: 'Invalid' })
    } else if (result.value !== true) {
      const reason = program.validation.reason ?? 'Invalid'
      violations.push({ index, message: messageOf(program, variables, budget), reason })
    }
  }
  const annotations: { key: string; value: string }[] = []
  for (const { name, program } of policy.auditAnnotations) {
    const result = budget.evaluate(program, variables)
    if ('failure' in result) {
      failures.push({ message: result.failure, reason: 'Invalid' })
    } else if (typeof result.value === 'string' && result.value.trim() !== '') {
      annotations.push({ key: name, value: result.value.trim() })
    }
  }
  return { violations, annotations, failures }
}

/** Returns a mutation's patch as JSON. Each mutation has its own budget. @throws CelError */
export function evaluateMutation(
  policy: PolicyPreamble,
  program: CelProgram,
  given: Variables,
  onCost?: CostListener,
): unknown {
  const budget = new Budget(onCost)
  const result = budget.evaluate(program, withPolicyVariables(policy, given, budget))
  if ('failure' in result) throw new CelError(result.failure)
  return toJson(result.value)
}
