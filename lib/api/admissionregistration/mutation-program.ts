/**
 * Compiles the expressions of a MutatingAdmissionPolicy. A mutation returns either a partial object,
 * `Object{spec: Object.spec{…}}`, or a list of `JSONPatch{…}`. A policy can match many kinds, so the fields
 * of `Object` are not checked until the result is applied.
 *
 * Source: KEP-3962; k8s.io/apiserver pkg/cel/mutation.
 */
import { compile, type CelProgram } from '../cel/program.ts'
import { dyn, listOf, objectOf, type ObjectType, string } from '../cel/types.ts'
import type { MutatingAdmissionPolicySpec, Mutation } from '../types.ts'
import { compilePreamble, type PolicyPreamble, type VariableTypes } from './policy-program.ts'

export interface MutationProgram {
  readonly isJsonPatch: boolean
  readonly program: CelProgram
}

export interface MutatingProgram extends PolicyPreamble {
  readonly mutations: readonly MutationProgram[]
}

const patchType = objectOf('JSONPatch', { op: string, path: string, from: string, value: dyn })

function messageTypes(name: string): ObjectType | undefined {
  if (name === patchType.name) return patchType
  return /^Object(\.|$)/.test(name) ? { ...objectOf(name, {}), otherFields: dyn } : undefined
}

/** @throws CompileError */
export function compileMutation(mutation: Mutation, variables: VariableTypes): MutationProgram {
  const isJsonPatch = mutation.patchType === 'JSONPatch'
  const { expression = '' } = (isJsonPatch ? mutation.jsonPatch : mutation.applyConfiguration) ?? {}
  const resultTypes = [isJsonPatch ? listOf(patchType) : objectOf('Object', {})]
  const extensions = ['jsonpatch.escapeKey']
  return { isJsonPatch, program: compile(expression, { variables, messageTypes, resultTypes, extensions }) }
}

/** @throws CompileError */
export function compileMutatingPolicy(spec: MutatingAdmissionPolicySpec): MutatingProgram {
  const { types, ...preamble } = compilePreamble(spec)
  return {
    ...preamble,
    mutations: (spec.mutations ?? []).map((mutation) => compileMutation(mutation, types)),
  }
}
