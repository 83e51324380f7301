/** Tests the type checking of ValidatingAdmissionPolicies. */
import t from 'tap'
import { trusted } from '../lib/api/meta/json.ts'
import type { CustomResourceDefinition, ValidatingAdmissionPolicy } from '../lib/api/persisted.ts'
import { policyStatus } from './admission-policy-status.ts'

function policy(group: string, resource: string, expressions: readonly string[]): ValidatingAdmissionPolicy {
  const rule = { apiGroups: [group], apiVersions: ['v1'], operations: ['*'], resources: [resource] }
  return trusted<ValidatingAdmissionPolicy>({
    metadata: { name: 'p', generation: 2 },
    spec: {
      matchConstraints: { resourceRules: [rule] },
      variables: [{ name: 'spec', expression: 'object.spec' }],
      validations: expressions.map((expression) => ({ expression })),
    },
    status: { observedGeneration: 1 },
  })
}

void t.test('an expression that fails type checking gets a warning with the reason', async (t) => {
  const given = policy('apps', 'deployments', [
    'variables.spec.replicas > 1',
    "object.spec.replicas > '1'",
    "object.metadata.namespace == 'a' && object.spec.template.spec.containers.all(c, c.image != '')",
    'object.spec.replicaz > 1',
  ])
  const status = policyStatus(given, [])
  t.equal(status?.observedGeneration, 2)
  const warnings = status?.typeChecking?.expressionWarnings ?? []
  t.same(
    warnings.map(({ fieldRef }) => fieldRef),
    ['spec.validations[1].expression', 'spec.validations[3].expression'],
  )
  t.match(warnings[0]?.warning, /^apps\/v1, Kind=Deployment: ERROR: .*found no matching overload for '_>_'/)
  t.match(warnings[1]?.warning, /undefined field 'replicaz'/)
  t.equal(policyStatus({ ...given, status }, []), undefined, 'a second sync changes nothing')
})

void t.test(
  'custom resources are checked against their schema, and unknown resources are skipped',
  async (t) => {
    const schema = {
      type: 'object',
      properties: { spec: { type: 'object', properties: { size: { type: 'integer' } } } },
    }
    const definition = trusted<CustomResourceDefinition>({
      spec: {
        group: 'example.com',
        names: { plural: 'widgets', kind: 'Widget' },
        versions: [{ name: 'v1', schema: { openAPIV3Schema: schema } }],
      },
    })
    const wrong = policy('example.com', 'widgets', ["object.spec.size == 'big'"])
    t.match(policyStatus(wrong, [definition])?.typeChecking?.expressionWarnings?.[0]?.warning, /Kind=Widget/)
    t.same(policyStatus(wrong, [])?.typeChecking, {})
  },
)
