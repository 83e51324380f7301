import t from 'tap'
import { runtimeClasses } from '../../lib/api/node/runtime-class.ts'
import type { PodSpec } from '../../lib/api/types.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { createFakeNodeHost } from '../runtime/fake/fake-node-host.ts'
import { runtimeHandlerOf } from './runtime-handler.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'

t.test('a RuntimeClass selects its handler, and an unknown one is an error', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'n1', machine: world.machine('n1') }).platform
  const api = new TestApi(clock)
  const { client } = api
  const host = createFakeNodeHost({ clock }, { podCidr: '10.244.0.0/24' })
  for (const handler of ['', 'gvisor']) {
    const metadata = { name: handler || 'usual' }
    api.set(runtimeClasses, { apiVersion: 'node.k8s.io/v1', kind: 'RuntimeClass', metadata, handler })
  }
  const of = (spec: Partial<PodSpec>) =>
    runtimeHandlerOf({ client, host }, podWithSpec(spec), new AbortController().signal)
  t.equal(await of({}), '')
  t.equal(await of({ runtimeClassName: 'usual' }), '')
  await t.rejects(of({ runtimeClassName: 'gvisor' }), /no runtime for "gvisor" is configured on this node/)
  await t.rejects(of({ runtimeClassName: 'none' }), /not found/)
  t.equal(await of({ hostUsers: false }), '', 'a simulated pod needs no user namespace')
})
