/** Reads policies and their bindings from the watch cache, sorted by name. Compiled policies are cached. */
import type {
  AdmissionPolicy,
  PolicyBinding,
} from '../../../lib/api/admissionregistration/policy-validation.ts'
import { CompileError } from '../../../lib/api/cel/errors.ts'
import type { Kind } from '../../../lib/api/kind.ts'
import type { Named } from '../../../lib/api/persisted.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { listObjectsOf, type Lookup } from '../lookup.ts'

export interface BoundPolicy<P extends AdmissionPolicy, B extends PolicyBinding, Compiled> {
  readonly policy: Named<P>
  /** An error message if compilation failed, which can happen if a newer release stored the policy. */
  readonly program: Compiled | string
  readonly bindings: readonly Named<B>[]
}

/** Lists only policies that have a binding, since the others have no effect. */
export function boundPolicies<P extends AdmissionPolicy, B extends PolicyBinding, Compiled>(
  lookup: Lookup,
  kinds: { readonly policies: Kind<P>; readonly bindings: Kind<B> },
  compile: (policy: P) => Compiled,
): () => Promise<readonly BoundPolicy<P, B, Compiled>[]> {
  const programs = new WeakMap<P, Compiled | string>()
  const programOf = (policy: P): Compiled | string => {
    try {
      return compile(policy)
    } catch (error) {
      if (error instanceof CompileError) return `compilation error: ${error.message}`
      throw error
    }
  }
  return async () => {
    const all = await listObjectsOf(lookup, kinds.bindings, undefined)
    if (all.length === 0) return []
    return (await listObjectsOf(lookup, kinds.policies, undefined))
      .map((policy) => {
        const bindings = all.filter(({ spec }) => spec?.policyName === policy.metadata.name)
        if (bindings.length === 0) return undefined
        const program = programs.get(policy) ?? programOf(policy)
        programs.set(policy, program)
        return { policy, program, bindings }
      })
      .filter(isDefined)
  }
}
