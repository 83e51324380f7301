/**
 * Maintains the status of ValidatingAdmissionPolicies: `observedGeneration`, and warnings for expressions
 * that fail type checking against the matched resources. Types come from the built-in schema and from CRDs.
 * Source: Kubernetes pkg/controller/validatingadmissionpolicystatus.
 */
import { validatingAdmissionPolicies } from '../lib/api/admissionregistration/validating-admission-policy.ts'
import {
  namedResources,
  type ResourceType,
  typeWarnings,
} from '../lib/api/admissionregistration/type-checking.ts'
import { customResourceDefinitions } from '../lib/api/apiextensions/custom-resource-definition.ts'
import { findKind } from '../lib/api/catalog.ts'
import { definitionType } from '../lib/api/cel/definition-type.ts'
import { schemaType } from '../lib/api/cel/schema-type.ts'
import { isObject } from '../lib/api/meta/json.ts'
import type { CustomResourceDefinition, ValidatingAdmissionPolicy } from '../lib/api/persisted.ts'
import type { ValidatingAdmissionPolicyStatus } from '../lib/api/types.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'

/** The types of the policy's matched resources, where a schema is known. Pure. */
export function typesOf(
  policy: ValidatingAdmissionPolicy,
  definitions: readonly CustomResourceDefinition[],
): readonly ResourceType[] {
  return namedResources(policy.spec)
    .map((named) => {
      const builtIn = findKind(named.group, named.version, named.resource)
      if (builtIn !== undefined) {
        return { ...named, kind: builtIn.kind, type: definitionType(builtIn.definition) }
      }
      const definition = definitions.find(
        ({ spec }) => spec.group === named.group && spec.names.plural === named.resource,
      )
      const version = definition?.spec.versions.find(({ name }) => name === named.version)
      const schema: unknown = version?.schema?.openAPIV3Schema
      const type = isObject(schema) ? schemaType(schema, { isResource: true }) : undefined
      return definition === undefined || type === undefined
        ? undefined
        : { ...named, kind: definition.spec.names.kind, type }
    })
    .filter(isDefined)
}

/** The desired status, or undefined if this generation has already been checked. Pure. */
export function policyStatus(
  policy: ValidatingAdmissionPolicy,
  definitions: readonly CustomResourceDefinition[],
): ValidatingAdmissionPolicyStatus | undefined {
  const { generation = 1 } = policy.metadata
  if ((policy.status?.observedGeneration ?? 0) >= generation) return undefined
  const expressionWarnings = typeWarnings(policy, typesOf(policy, definitions))
  return {
    ...policy.status,
    observedGeneration: generation,
    typeChecking: expressionWarnings.length === 0 ? {} : { expressionWarnings },
  }
}

export const admissionPolicyStatusController: ControllerDefinition = {
  name: 'validatingadmissionpolicy-status-controller',
  start: (setup) => {
    setup.watch(customResourceDefinitions)
    setup.reconcileEach(validatingAdmissionPolicies, {
      name: 'validatingadmissionpolicy-status',
      when: ({ metadata, status }) => (status?.observedGeneration ?? 0) < (metadata.generation ?? 1),
      reconcile,
    })
  },
}

async function reconcile(context: ReconcileContext, policy: ValidatingAdmissionPolicy): Promise<void> {
  const status = policyStatus(policy, context.read(customResourceDefinitions).list())
  if (status) await context.updateStatus(validatingAdmissionPolicies, { ...policy, status })
}
