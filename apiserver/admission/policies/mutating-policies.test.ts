/** Tests MutatingAdmissionPolicy through the API: mutations, ordering and failure handling. */
import t from 'tap'
import { resolveFeatures } from '../../../lib/api/features.ts'
import { type TestResponse, ServerWorld } from '../../server.fixture.ts'

const group = '/apis/admissionregistration.k8s.io/v1'
const core = '/api/v1/namespaces/default'
const resourceRules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }]

const applying = (expression: string): object => ({
  patchType: 'ApplyConfiguration',
  applyConfiguration: { expression },
})
const patching = (expression: string): object => ({ patchType: 'JSONPatch', jsonPatch: { expression } })
const labelling = (entries: string): object =>
  applying(`Object{metadata: Object.metadata{labels: {${entries}}}}`)

function started(hasMutatingPolicies = true): Promise<ServerWorld> {
  const world = new ServerWorld(5n)
  return world.start('a1', {
    features: resolveFeatures({ gates: { MutatingAdmissionPolicy: hasMutatingPolicies } }),
    admission: { disabled: ['ServiceAccount'] },
  })
}

async function bind(world: ServerWorld, name: string, spec: object, binding: object = {}): Promise<void> {
  const made = await world.call('POST', `${group}/mutatingadmissionpolicies`, {
    metadata: { name },
    spec: { matchConstraints: { resourceRules }, reinvocationPolicy: 'Never', ...spec },
  })
  if (made.status !== 201) throw new Error(made.text)
  await world.call('POST', `${group}/mutatingadmissionpolicybindings`, {
    metadata: { name },
    spec: { policyName: name, ...binding },
  })
  await world.world.run(100)
}

function createPod(world: ServerWorld, name = 'web'): Promise<TestResponse> {
  return world.call('POST', `${core}/pods`, {
    metadata: { name, labels: { app: 'web' } },
    spec: { containers: [{ name: 'web', image: 'web:1' }] },
  })
}

void t.test('the API is not served without the feature gate', async (t) => {
  const world = await started(false)
  t.equal((await world.call('GET', `${group}/mutatingadmissionpolicies`)).status, 404)
  await world.close()
})

void t.test(
  'a container from parameters is merged in and defaulted, and the next mutation sees it',
  async (t) => {
    const world = await started()
    await world.call('POST', `${core}/configmaps`, { metadata: { name: 'mesh' }, data: { image: 'proxy:2' } })
    const spec = {
      paramKind: { apiVersion: 'v1', kind: 'ConfigMap' },
      matchConditions: [{ name: 'new', expression: "oldObject == null && object.metadata.name != 'plain'" }],
      variables: [{ name: 'count', expression: 'string(size(object.spec.containers))' }],
      mutations: [
        applying(
          "Object{spec: Object.spec{containers: [Object.spec.containers{name: 'proxy', image: params.data.image}]}}",
        ),
        patching(
          "[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('a.test/count'), value: variables.count}]",
        ),
        patching(
          "[JSONPatch{op: 'test', path: '/kind', value: 'Other'}, JSONPatch{op: 'remove', path: '/metadata/labels'}]",
        ),
      ],
    }
    await bind(world, 'mesh', spec, { paramRef: { name: 'mesh' } })
    const { json } = await createPod(world)
    t.same(json['metadata']?.['labels'], { app: 'web', 'a.test/count': '2' })
    t.match(
      Object.values(json['spec']?.['containers'] ?? {}).find(({ name }) => String(name) === 'proxy'),
      { image: 'proxy:2', imagePullPolicy: 'IfNotPresent' },
    )
    t.same((await createPod(world, 'plain')).json['metadata']?.['labels'], { app: 'web' })
    await world.close()
  },
)

void t.test('only an IfNeeded policy is reinvoked after a later policy changes the object', async (t) => {
  const world = await started()
  const seen = "object.metadata.labels[?'c'].orValue('unseen')"
  await bind(world, 'a', { reinvocationPolicy: 'IfNeeded', mutations: [labelling(`'a': ${seen}`)] })
  await bind(world, 'b', { mutations: [labelling(`'b': ${seen}`)] })
  await bind(world, 'c', { mutations: [labelling("'c': 'seen'")] })
  t.match((await createPod(world)).json['metadata']?.['labels'], { a: /^seen/, b: 'unseen' })
  await world.close()
})

void t.test('a failed mutation denies the request unless failurePolicy is Ignore', async (t) => {
  const world = await started()
  const failures = [
    ['typo: 1', /unknown field "spec.typo"/],
    ['hostname: 1', /cannot unmarshal number/],
    ['hostname: object.spec.missing', /no such key: missing/],
    ['tolerations: []', /may not mutate atomic .*spec.tolerations/],
  ] as const
  for (const [index, [field, message]] of failures.entries()) {
    const mutations = [applying(`Object{spec: Object.spec{${field}}}`)]
    await bind(world, `ignored-${index}`, { mutations, failurePolicy: 'Ignore' })
    await bind(world, `p${index}`, {
      mutations,
      matchConditions: [{ name: 'own', expression: `request.name == 'p${index}'` }],
    })
    t.match((await createPod(world, `p${index}`)).json, { code: 422, message })
  }
  t.equal((await createPod(world)).status, 201)
  await world.close()
})
