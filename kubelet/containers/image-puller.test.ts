import t from 'tap'
import { secrets } from '../../lib/api/core/secret.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { pullDecision, pullPolicyOf } from './image-puller.ts'
import type { Image } from '../images/image-service.ts'
import { PullRecords } from '../images/pull-records.ts'
import { testContainer } from '../testing/pod-fixtures.ts'
import { SimulatedNode } from '../testing/simulated-node.ts'

t.test('the policy decides between using, pulling and refusing', async (t) => {
  t.equal(pullDecision('IfNotPresent', 'docker.io', true), 'use')
  t.equal(pullDecision('IfNotPresent', 'docker.io', false), 'pull')
  t.equal(pullDecision('Always', 'docker.io', true), 'pull')
  t.equal(pullDecision('Never', 'docker.io', true), 'use')
  t.equal(pullDecision('Never', 'docker.io', false), 'refuse')
})

t.test('a loaded skedia.local image is never pulled', async (t) => {
  t.equal(pullDecision('Always', 'skedia.local', true), 'use')
})

t.test('the default policy is Always for :latest and IfNotPresent otherwise', async (t) => {
  t.equal(pullPolicyOf(testContainer('c', { image: 'nginx' })), 'Always')
  t.equal(pullPolicyOf(testContainer('c', { image: 'nginx:1' })), 'IfNotPresent')
  t.equal(pullPolicyOf(testContainer('c', { image: 'nginx', imagePullPolicy: 'Never' })), 'Never')
})

t.test('a private image on the node serves only pods with credentials that have pulled it', async (t) => {
  const node = new SimulatedNode()
  const { images } = node.host
  const pull = images.pull.bind(images)
  const pulls: (string | undefined)[] = []
  images.pull = (name, options) => {
    pulls.push(options.credentials?.password)
    return options.credentials?.password === 'right'
      ? pull(name, options)
      : Promise.reject(new Error('denied'))
  }
  const { platform } = node.startProcess({ name: 'images', machine: node.machine('n1') })
  Object.assign(node.host, { pullRecords: new PullRecords(platform, '/pulled-with') })
  await node.start()
  for (const password of ['right', 'wrong']) {
    const config = JSON.stringify({ auths: { 'example.com': { username: 'u', password } } })
    await node.api.client.resource(secrets, 'default').create({
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { name: password },
      type: 'kubernetes.io/dockerconfigjson',
      data: { '.dockerconfigjson': btoa(config) },
    })
  }
  const cases = [
    ['first', 'right'],
    ['again', 'right'],
    ['other', 'wrong'],
    ['none', ''],
  ] as const
  for (const [name, secret] of cases) {
    const containers = [testContainer('c', { image: 'example.com/app:1' })]
    await node.create(name, { containers, imagePullSecrets: [{ name: secret }] })
    await node.run(1000)
  }
  t.same(await node.running(), ['first/c/0', 'again/c/0'])
  t.same(pulls, ['right', 'wrong', undefined])
})

t.test('an image whose pull a crash interrupted is private until a pull succeeds', async (t) => {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'images', machine: world.machine('n1') })
  const name = 'example.com/app:1'
  const owner = ['secret', 'u', 'p']
  const pulled = trusted<Image>({ id: 'sha256:a' })
  const find = async () => pulled
  void new PullRecords(platform, '/records').record(name, owner, () => new Promise(() => {}))
  const restarted = new PullRecords(platform, '/records')
  t.ok(await restarted.isPrivate(pulled.id, find))
  t.notOk(await restarted.isPrivate('sha256:other', find))
  await t.rejects(restarted.record(name, owner, () => Promise.reject(new Error('denied'))))
  t.ok(await restarted.isPrivate(pulled.id, find), 'a failed pull does not release it')
  t.notOk(restarted.hasPulled(pulled.id, owner))
  await restarted.record(name, owner, find)
  t.ok(restarted.hasPulled(pulled.id, owner))
  t.same(platform.files.list('/records'), ['sha256-a'])
})
