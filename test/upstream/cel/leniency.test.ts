import t from 'tap'
import { comparedFeaturesOf, startSkedia } from '../servers.ts'

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const policies = '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies'

function definitionWith(rule: string): object {
  const sizes = { type: 'array', items: { type: 'integer' }, 'x-kubernetes-validations': [{ rule }] }
  const schema = { openAPIV3Schema: { type: 'object', properties: { sizes } } }
  const names = { kind: 'Kite', plural: 'kites' }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  return {
    metadata: { name: 'kites.example.com' },
    spec: { group: 'example.com', scope: 'Cluster', names, versions },
  }
}

function policyWith(expression: string): object {
  const rule = { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }
  return {
    metadata: { name: 'a' },
    spec: { matchConstraints: { resourceRules: [rule] }, validations: [{ expression }] },
  }
}

const tolerated = [
  [
    definitions,
    definitionWith('self.distinct().size() == self.size()'),
    /estimated rule cost exceeds budget/,
  ],
  [
    definitions,
    definitionWith("'%f'.format([self[0]]) != ''"),
    /fixed-point clause can only be used on doubles/,
  ],
  [policies, policyWith('object.spec.hostNetwork'), /must evaluate to bool but got dyn/],
  [
    policies,
    policyWith("object.kind in [object.a, object.b + 's']"),
    /expected type 'dyn' but found 'string'/,
  ],
] as const

void t.test('a named release refuses what Kubernetes refuses, and a lenient cluster warns', async (t) => {
  await using named = await startSkedia(comparedFeaturesOf('1.36'))
  await using lenient = await startSkedia(comparedFeaturesOf('1.36', true))
  for (const [path, object, reason] of tolerated) {
    t.match(await named.send('POST', `${path}?dryRun=All`, object), {
      status: 422,
      body: { message: reason },
    })
    const { status, warnings } = await lenient.send('POST', `${path}?dryRun=All`, object)
    t.equal(status, 201)
    t.match(warnings[0], /accepted, but Kubernetes 1.36 refuses it/)
    t.match(warnings[0], reason)
  }
  const quadratic = definitionWith('self.all(a, self.all(b, a == b))')
  t.match(
    await lenient.send('POST', definitions, quadratic),
    { status: 422 },
    'what was always too costly is refused',
  )
})
