import t from 'tap'
import { trusted, valueAt } from '../../../lib/api/meta/json.ts'
import { parseManifests } from '../../../cluster/library/manifests.ts'
import { missingThings, unreachableText } from './missing-things.ts'
import { operatorManifests } from './project.fixture.ts'
import { projectOf } from './project.ts'
import { findWorkload, inheritedArguments } from './workload.ts'

const objects = parseManifests(operatorManifests(9443), 'the fixture')

t.test("the command inherits the container's arguments, except those that the user gave", async (t) => {
  const container = { name: 'a', command: ['/manager', 'run'], args: ['--port', '1', '--level=2'] }
  t.same(inheritedArguments(container, ['env', 'A=b', './manager']), ['run', '--port', '1', '--level=2'])
  t.same(inheritedArguments(container, ['./manager', 'run', '-port=3']), ['--level=2'])
  t.same(inheritedArguments(container, ['make', 'run']), [])
  t.same(inheritedArguments({ name: 'a', command: ['sh', '-c', 'manager'] }, ['./manager']), [])
})

t.test('a Deployment is read with the defaults and aliases of the apiserver', async (t) => {
  const spec = { serviceAccount: 'operator', serviceAccountName: '', containers: [{ name: 'a', args: null }] }
  const given = {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'a' },
    spec: { template: { spec } },
  }
  const workload = findWorkload([given], ['x'], undefined)
  t.equal(workload?.template.spec?.serviceAccountName, 'operator')
  t.same(workload && inheritedArguments(workload.container, ['x']), [])
})

t.test('among several Deployments, the one with the binary is chosen, or the user is asked', async (t) => {
  const other = parseManifests(operatorManifests(1).replaceAll('manager', 'other'), 'the fixture')
  t.equal(findWorkload([...other, ...objects], ['./bin/manager'], undefined)?.name, 'manager')
  t.throws(() => findWorkload([...other, ...objects], ['./x'], undefined), /--deployment.*other, manager/)
  t.throws(() => findWorkload(objects, ['./x'], 'absent'), /no Deployment absent; they have manager/)
})

t.test(
  'a certificate is issued unless the manifests have its Secret, and reaches conversion webhooks',
  async (t) => {
    const conversion = {
      webhook: { clientConfig: { service: { name: 'webhook', namespace: 'boats' }, caBundle: 'Cg==' } },
    }
    const plain = objects
      .filter(({ kind }) => kind !== 'Certificate')
      .map((one) => (one.kind === 'CustomResourceDefinition' ? { ...one, spec: { conversion } } : one))
    const prepare = (given: typeof objects) =>
      projectOf(trusted(findWorkload(given, ['x'], undefined)), given)
    const project = await prepare(plain)
    const [secret, definition] = project.objects
    t.match(secret, { kind: 'Secret', metadata: { name: 'serving', namespace: 'boats' } })
    t.equal(
      atob(String(valueAt(definition, ['spec', 'conversion', 'webhook', 'clientConfig', 'caBundle']))),
      valueAt(secret, ['stringData', 'ca.crt']),
    )
    t.match(project.routes, [{ servicePort: 443, targetPort: 9443 }])
    const own = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'serving', namespace: 'boats' } }
    t.same(
      (await prepare([...plain, own])).objects.filter(({ kind }) => kind === 'Secret'),
      [own],
    )
  },
)

t.test("a controller's complaints are turned into what it needs", async (t) => {
  t.match(
    missingThings([
      '{"error": "no matches for kind \\"Route\\" in version \\"route.openshift.io/v1\\""}',
      'open /templates/a.yaml: no such file or directory',
      'listen tcp :8081: bind: address already in use',
      'dial tcp 10.244.1.3:5432: connect: connection refused',
      'dial tcp: lookup db-0.db.default.svc.cluster.local on 127.0.0.53:53: refused',
      ...[{ host: 'example.com' }, { host: 'db-0.db.default' }, { host: '10.96.0.9', port: 81 }].map(
        (target) =>
          unreachableText(target, [
            trusted({ metadata: { name: 'db', namespace: 'default' }, spec: { ports: [{ port: 80 }] } }),
          ]),
      ),
    ]),
    [
      /kind Route of route.openshift.io\/v1/,
      /\/templates\/a.yaml/,
      /port 8081/,
      /--stub 5432:/,
      /by name/,
      /--host-network/,
      /Service db on port 80.*--stub/,
      /--stub 81:/,
    ],
  )
})
