/** Tests typical operator workflows through the API. */
import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'
import { certificates, largeDefinition } from './operators.fixture.ts'

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const path = '/apis/operators.test/v1/namespaces/default'
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }

async function started(definition: object): Promise<ServerWorld> {
  const world = await new ServerWorld(17n).start()
  const made = await world.call('POST', definitions, definition)
  if (made.status !== 201) throw new Error(made.text)
  await world.world.run(500)
  return world
}

void t.test('a certificate resource supports status, tables, selectors and validation rules', async (t) => {
  const world = await started(certificates)
  const spec = { secretName: 'web-tls', dnsNames: ['a.test'], issuerRef: { name: 'ca' }, port: 'https' }
  const object = { apiVersion: 'operators.test/v1', kind: 'Certificate', metadata: { name: 'web' }, spec }
  const made = await world.call('POST', `${path}/certificates`, object)
  t.same([made.status, made.json['spec']?.['issuerRef']], [201, { name: 'ca', kind: 'Issuer' }], made.text)
  const web = `${path}/certificates/web`
  const status = { conditions: [{ type: 'Ready', status: 'True' }] }
  t.equal((await world.call('PATCH', `${web}/status`, { status }, merge)).status, 200)
  const table = await world.call(
    'GET',
    `${path}/certificates?fieldSelector=spec.issuerRef.name%3Dca`,
    undefined,
    {
      headers: { accept: 'application/json;as=Table;g=meta.k8s.io;v=v1' },
    },
  )
  t.same(table.json['rows']?.['0']?.['cells'], ['web', 'True', 'web-tls'])
  const moved = await world.call('PATCH', web, { spec: { secretName: 'other' } }, merge)
  t.match([moved.status, moved.json['message']], [422, /secretName is immutable/])
  const unnamed = await world.call('PATCH', web, { spec: { dnsNames: null } }, merge)
  t.match([unnamed.status, unnamed.json['message']], [422, /certificate for web-tls has no subject/])
  await world.close()
})

void t.test('serves an 800 kB CRD', async (t) => {
  const definition = largeDefinition(6_000)
  t.ok(JSON.stringify(definition).length > 700_000)
  const world = await started(definition)
  const spec = { group1: { field1x1: 'a', unknown: 'b' } }
  const object = { apiVersion: 'operators.test/v1', kind: 'Monitor', metadata: { name: 'm' }, spec }
  const made = await world.call('POST', `${path}/monitors`, object)
  t.same([made.status, made.json['spec']], [201, { group1: { field1x1: 'a' } }], made.text)
  await world.close()
})
