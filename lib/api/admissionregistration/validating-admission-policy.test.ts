/** The expected results are those of kube-apiserver 1.34. */
import t from 'tap'
import { resolveFeatures } from '../features.ts'
import type { Validation } from '../types.ts'
import { validatingAdmissionPolicies as kind } from './validating-admission-policy.ts'

function problemsOf(validation: Validation): readonly string[] {
  const resourceRules = [{ apiGroups: ['x'], apiVersions: ['v1'], operations: ['CREATE'], resources: ['x'] }]
  const policy = kind.setDefaults({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingAdmissionPolicy',
    metadata: { name: 'a' },
    spec: { matchConstraints: { resourceRules }, validations: [validation] },
  })
  return kind.validate(policy, resolveFeatures({ version: '1.34' })).map(({ message }) => message)
}

t.test('an expression of several lines needs no message', async (t) => {
  t.same(problemsOf({ expression: 'true &&\n true' }), [])
})

t.test('the reason Unauthorized is refused', async (t) => {
  t.match(problemsOf({ expression: 'true', reason: 'Unauthorized' }), ['Unsupported value'])
})

t.test('a timestamp literal needs a time', async (t) => {
  t.match(problemsOf({ expression: "timestamp('2025-01-01') > timestamp(0)" }), [
    'invalid timestamp argument',
  ])
  t.same(problemsOf({ expression: "timestamp('2025-01-01T00:00:00Z') > timestamp(0)" }), [])
})
