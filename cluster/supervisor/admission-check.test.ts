import t from 'tap'
import { ServerWorld } from '../../apiserver/server.fixture.ts'
import { defined } from '../../lib/platform/assert.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { FakeClock } from '../host/testing/fakes.ts'
import { findProblem, withAdmissionProblem } from './admission-check.ts'

const api = '/apis/admissionregistration.k8s.io/v1'
const rule = { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }

async function started(): Promise<ServerWorld> {
  const world = await new ServerWorld(1n).start()
  await world.call('POST', '/api/v1/namespaces/default/serviceaccounts', { metadata: { name: 'default' } })
  return world
}

async function create(world: ServerWorld, resource: string, name: string, fields: object): Promise<void> {
  const { status, text } = await world.call('POST', `${api}/${resource}`, { metadata: { name }, ...fields })
  if (status !== 201) throw new Error(text)
}

async function adviceOf(world: ServerWorld): Promise<string | undefined> {
  await world.world.run(100)
  const [problem] = await findProblem((...request) => world.call(...request))
  return problem && `${problem.severity}: ${problem.fixes[0]?.command}`
}

const deletion = 'error: kubectl delete validatingadmissionpolicybinding b'
const inspection = 'kubectl describe validatingadmissionpolicy p'
const checking = (expression: string, message?: string) => ({
  validations: [{ expression: 'true' }, { expression, message }],
})
const withParameters = { ...checking('true'), paramKind: { apiVersion: 'v1', kind: 'ConfigMap' } }
const paramRef = { name: 'absent', parameterNotFoundAction: 'Deny' }
const forTwoKinds = {
  ...checking(
    "(object.kind == 'Pod' ? object.spec : object.spec.template.spec).securityContext.runAsNonRoot == true",
  ),
  matchConstraints: { resourceRules: [{ ...rule, resources: ['pods', 'replicationcontrollers'] }] },
}

const policies: readonly [spec: object, advice: string | undefined, binding?: object][] = [
  [checking('object.spec.securityContext.runAsNonRoot == true'), undefined],
  [checking('object.metadata.labels.team == object.metadata.namespace'), undefined],
  [checking('object.spec.containers.all(c, quantity(c.resources.limits.cpu).isInteger())'), undefined],
  [checking('false', 'the compilation resulted in error'), undefined],
  [forTwoKinds, undefined],
  [withParameters, undefined, { paramRef }],
  [withParameters, `error: ${inspection}`, { paramRef: { ...paramRef, namespace: 'kube-system' } }],
  [checking('object.spec.misspelt == 1 || has(object.metadata.labels)'), `warning: ${inspection}`],
  [checking('object.spec.misspelt == 1'), deletion],
  [checking('object.spec.contaners.all(c, has(c.image))'), deletion],
  [checking('1 / 0 == 1'), deletion],
]

t.test('status advises deleting a binding only if no pod can satisfy its policy', async (t) => {
  const world = await started()
  for (const [spec, advice, binding] of policies) {
    await create(world, 'validatingadmissionpolicies', 'p', {
      spec: { matchConstraints: { resourceRules: [rule] }, ...spec },
    })
    await create(world, 'validatingadmissionpolicybindings', 'b', {
      spec: { policyName: 'p', validationActions: ['Deny'], ...binding },
    })
    t.equal(await adviceOf(world), advice, JSON.stringify(spec))
    await world.call('DELETE', `${api}/validatingadmissionpolicybindings/b`)
    t.equal(await adviceOf(world), undefined)
    await world.call('DELETE', `${api}/validatingadmissionpolicies/p`)
  }
  await world.close()
})

t.test(
  'of two configurations with a webhook of the same name, status names the one that failed',
  async (t) => {
    const world = await started()
    const webhook = {
      name: 'same.example.com',
      clientConfig: { service: { namespace: 'default', name: 'absent' } },
      sideEffects: 'None',
      admissionReviewVersions: ['v1'],
    }
    await create(world, 'mutatingwebhookconfigurations', 'other', { webhooks: [webhook] })
    await create(world, 'validatingwebhookconfigurations', 'cause', {
      webhooks: [{ ...webhook, rules: [rule] }],
    })
    const advice = defined(await adviceOf(world), 'the advice')
    t.equal(advice, 'error: kubectl delete validatingwebhookconfiguration cause')
    await world.call('DELETE', `${api}/${advice.split(' ').slice(-2).join('s/')}`)
    t.equal(await adviceOf(world), undefined)
    await world.close()
  },
)

t.test('a quorum that is lost during a slow dry run is not reported as present', async (t) => {
  const clock = new FakeClock()
  const lost = { quorum: false, problems: [{ code: 'no-quorum' }] }
  let current: object = { quorum: true, problems: [] }
  const request = ({ signal }: { signal: AbortSignal }) => {
    current = lost
    return new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  }
  const network = { httpClient: () => ({ request, close: () => {} }) }
  const status = withAdmissionProblem(
    trusted({ clock, network, files: { readText: () => '' } }),
    trusted({ dir: '/cluster', cluster: { basePort: 6443 } }),
    async () => trusted(current),
  )
  await clock.advance(10_000)
  t.same(await status, lost)
})
