/** Tests encryption at rest through two replicas, and by inspecting the store. */
import t from 'tap'
import { readWatchEvents, ServerWorld } from './server.fixture.ts'
import { parseEncryptionConfiguration } from './storage/encryption-configuration.ts'
import { keyBytes } from './storage/keys.ts'
import { TestKmsPlugin } from './storage/kms-plugin.fixture.ts'

const secrets = '/api/v1/namespaces/default/secrets'
const data = { password: Buffer.from('correct horse').toString('base64') }

function secret(name: string) {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name }, data }
}

/** Encrypts Secrets with the first key. All listed keys, and plaintext, are accepted on read. */
function encryption(...names: readonly string[]) {
  const keys = names.map((name) => ({ name, secret: Buffer.from(name.repeat(32)).toString('base64') }))
  const file = {
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources: [{ resources: ['secrets'], providers: [{ aesgcm: { keys } }, { identity: {} }] }],
  }
  return { encryption: parseEncryptionConfiguration(JSON.stringify(file)) }
}

function newWorld(): ServerWorld {
  return new ServerWorld(11n)
}

async function storedText(world: ServerWorld, name: string): Promise<string> {
  const { kvs } = await world.store.range({ key: keyBytes(`/registry/secrets/default/${name}`) })
  return Buffer.from(kvs[0]?.value ?? []).toString('latin1')
}

/** `kubectl get secrets -o json | kubectl replace -f -` */
async function replaceAll(world: ServerWorld, server: string): Promise<readonly number[]> {
  const list = await world.call('GET', secrets, undefined, { server })
  const statuses: number[] = []
  for (const item of Object.values(list.json['items'] ?? {})) {
    const path = `${secrets}/${String(item['metadata']?.['name'])}`
    const body = { apiVersion: 'v1', kind: 'Secret', ...item }
    statuses.push((await world.call('PUT', path, body, { server })).status)
  }
  return statuses
}

void t.test('existing plaintext Secrets are readable, and are encrypted when replaced', async (t) => {
  const world = await newWorld().start('a1')
  await world.call('POST', secrets, secret('old'))
  t.match(await storedText(world, 'old'), data.password)
  await world.start('a2', encryption('a'))
  const before = await world.call('GET', `${secrets}/old`, undefined, { server: 'a2' })
  t.same(before.json['data'], data)

  t.same(await replaceAll(world, 'a2'), [200])
  t.match(await storedText(world, 'old'), /^k8s:enc:aesgcm:v1:a:/)
  t.notMatch(await storedText(world, 'old'), data.password)
  const after = await world.call('GET', `${secrets}/old`, undefined, { server: 'a2' })
  t.same(after.json['data'], data)
  t.not(after.json['metadata']?.['resourceVersion'], before.json['metadata']?.['resourceVersion'])

  await replaceAll(world, 'a2')
  const again = await world.call('GET', `${secrets}/old`, undefined, { server: 'a2' })
  t.same(again.json, after.json, 'an up-to-date value is not rewritten')
  await world.close()
})

void t.test('lists and watches show encrypted Secrets in plain text', async (t) => {
  const world = await newWorld().start('a1', encryption('a'))
  const watch = await world.open('GET', `${secrets}?watch=true`)
  t.equal((await world.call('POST', secrets, secret('new'))).status, 201)
  t.match(await storedText(world, 'new'), /^k8s:enc:aesgcm:v1:a:/)
  const list = await world.call('GET', secrets)
  t.match(list.json['items'], [{ data }])
  t.match(await readWatchEvents(world, watch, 1), [{ type: 'ADDED', object: { data } }])
  await world.call('DELETE', `${secrets}/new`)
  t.match(await readWatchEvents(world, watch, 1), [{ type: 'DELETED', object: { data } }])
  watch.cancel()
  await world.close()
})

void t.test('a key can be rotated without downtime', async (t) => {
  const world = await newWorld().start('a1', encryption('a', 'b'))
  await world.call('POST', secrets, secret('s'))
  await world.start('a2', encryption('b', 'a'))
  t.same(await replaceAll(world, 'a2'), [200])
  t.match(await storedText(world, 's'), /^k8s:enc:aesgcm:v1:b:/)
  for (const server of ['a1', 'a2'])
    t.same((await world.call('GET', `${secrets}/s`, undefined, { server })).json['data'], data)
  await world.start('a3', encryption('b'))
  t.same((await world.call('GET', `${secrets}/s`, undefined, { server: 'a3' })).json['data'], data)
  await world.close()
})

void t.test('a replica that lacks a key fails only requests that need it', async (t) => {
  const world = await newWorld().start('a1', encryption('a'))
  await world.call('POST', secrets, secret('locked'))
  for (const more of [{}, encryption('b')]) {
    const server = 'encryption' in more ? 'a3' : 'a2'
    await world.start(server, more)
    const locked = await world.call('GET', `${secrets}/locked`, undefined, { server })
    t.equal(locked.status, 500)
    t.match(locked.json['message'], /secrets\/default\/locked is encrypted .* aesgcm with key "a"/)
    const list = await world.call('GET', secrets, undefined, { server })
    t.equal(list.status, 500, 'the list fails, since omitting the Secret would look like a deletion')
    t.match(list.json['message'], /secrets\/default\/locked is encrypted/)
    t.equal((await world.call('POST', secrets, secret(`free-${server}`), { server })).status, 201)
    t.equal((await world.call('GET', `${secrets}/free-${server}`, undefined, { server })).status, 200)
    t.equal((await world.call('PUT', `${secrets}/locked`, secret('locked'), { server })).status, 500)
    t.equal((await world.call('DELETE', `${secrets}/locked`, undefined, { server })).status, 500)
  }
  t.same((await world.call('GET', `${secrets}/locked`)).json['data'], data, 'the Secret is intact')
  await world.close()
})

/** Starts an API server that encrypts Secrets through a local KMS plugin. */
async function startWithPlugin(world: ServerWorld, name: string): Promise<TestKmsPlugin> {
  const { platform } = world.world.startProcess({
    name: `kms of ${name}`,
    machine: world.world.machine(name),
  })
  const plugin = new TestKmsPlugin(platform)
  const socketPath = `/run/${name}.sock`
  await world.settle(plugin.listen(socketPath))
  await world.start(name, {
    encryption: [
      { resources: ['secrets'], keys: [{ provider: 'kms', name: 'vault', socketPath, timeoutMs: 3000 }] },
    ],
  })
  return plugin
}

void t.test(
  'a KMS plugin is called once per seed, and a replace re-encrypts after key rotation',
  async (t) => {
    const world = newWorld()
    const writer = await startWithPlugin(world, 'a1')
    const reader = await startWithPlugin(world, 'a2')
    for (const name of ['a', 'b']) await world.call('POST', secrets, secret(name))
    t.match(await storedText(world, 'a'), /^k8s:enc:kms:v2:vault:.*first/s)
    t.notMatch(await storedText(world, 'a'), data.password)
    t.match((await world.call('GET', secrets, undefined, { server: 'a2' })).json, {
      items: [{ data }, { data }],
    })
    t.same([writer.calls.Encrypt, writer.calls.Decrypt, reader.calls.Decrypt], [1, 0, 1])
    writer.keyId = 'second'
    await world.world.run(61_000)
    await world.call('PUT', `${secrets}/a`, (await world.call('GET', `${secrets}/a`)).json)
    t.match(await storedText(world, 'a'), /second/)
    await world.close()
  },
)

void t.test(
  'without its KMS plugin a server is not ready, stops writing after three minutes, and recovers',
  async (t) => {
    const world = newWorld()
    const plugin = await startWithPlugin(world, 'a1')
    plugin.isDown = true
    await world.world.run(61_000)
    t.match((await world.call('GET', '/readyz')).text, '[-]kms-providers failed')
    t.equal((await world.call('POST', secrets, secret('a'))).status, 201)
    await world.world.run(120_000)
    t.match(await world.call('POST', secrets, secret('b')), {
      status: 500,
      text: /vault at .*the vault is sealed/,
    })
    t.match((await world.call('GET', `${secrets}/a`)).json, { data })
    plugin.isDown = false
    await world.world.run(3_000)
    t.equal((await world.call('POST', secrets, secret('b'))).status, 201)
    await world.close()
  },
)
