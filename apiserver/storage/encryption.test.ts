import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { parseEncryptionConfiguration } from './encryption-configuration.ts'
import { createTransformer, encryptionKeysOf, refuseEncrypted } from './value-transformer.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
const encoder = new TextEncoder()
const storageKey = '/registry/secrets/default/a'
const plain = encoder.encode('{"apiVersion":"v1","kind":"Secret","metadata":{"name":"a"}}')
const secretOf = (letter: string) => Buffer.from(letter.repeat(32)).toString('base64')
const aes = (provider: string, name: string, letter: string) =>
  `{${provider}: {keys: [{name: ${name}, secret: ${secretOf(letter)}}]}}`

function configuration(resources: string, ...providers: readonly string[]): string {
  return (
    'apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n' +
    `- {resources: [${resources}], providers: [${providers.join(', ')}]}\n`
  )
}

function transformer(resources: string, ...providers: readonly string[]) {
  return createTransformer(platform, parseEncryptionConfiguration(configuration(resources, ...providers)))
}

// Generated with openssl in the layout of upstream's aes.go: the IV, then the aes-256-cbc ciphertext.
const cbcByOpenssl =
  'AAECAwQFBgcICQoLDA0OD5m/LLKKRIzxlVmFCAF+HnbLY+xO533T7ixnhuxpw5g2bvf0bSn2VY3QdGDKKtq5ihPUm/lbs1ZWanC5zP1R8/g='

void t.test('decrypts an aescbc value produced by openssl', async (t) => {
  const stored = Buffer.concat([
    encoder.encode('k8s:enc:aescbc:v1:key1:'),
    Buffer.from(cbcByOpenssl, 'base64'),
  ])
  const read = await transformer('secrets', aes('aescbc', 'key1', 'k')).fromStorage(storageKey, stored)
  t.same(read, { value: plain, isStale: false })
})

void t.test('each provider round-trips, with its own prefix and a fresh nonce', async (t) => {
  for (const provider of ['aesgcm', 'aescbc', 'secretbox']) {
    const { toStorage, fromStorage } = transformer('secrets', aes(provider, 'key1', 'k'))
    const stored = await toStorage(storageKey, plain)
    const head = `k8s:enc:${provider}:v1:key1:`
    t.equal(Buffer.from(stored.subarray(0, head.length)).toString(), head)
    t.notOk(Buffer.from(stored).includes('Secret'))
    t.notSame(await toStorage(storageKey, plain), stored)
    t.same(await fromStorage(storageKey, stored), { value: plain, isStale: false })
  }
})

void t.test('an aesgcm value cannot be decrypted under another storage key', async (t) => {
  const { toStorage, fromStorage } = transformer('secrets', aes('aesgcm', 'key1', 'k'))
  const stored = await toStorage(storageKey, plain)
  t.equal((await fromStorage('/registry/secrets/default/b', stored)).value, stored)
  t.throws(() => refuseEncrypted('/registry/secrets/default/b', stored), /b is encrypted .* aesgcm .*"key1"/)
})

void t.test('plaintext and values encrypted with a secondary key are readable but stale', async (t) => {
  const old = aes('aesgcm', 'same', 'o')
  const stored = await transformer('secrets', old).toStorage(storageKey, plain)
  const rotated = transformer('secrets', aes('aesgcm', 'same', 'n'), old, '{identity: {}}')
  t.same(await rotated.fromStorage(storageKey, stored), { value: plain, isStale: true })
  t.same(await rotated.fromStorage(storageKey, plain), { value: plain, isStale: true })
  const leaving = transformer('secrets', '{identity: {}}', old)
  t.same(await leaving.fromStorage(storageKey, stored), { value: plain, isStale: true })
  t.equal(await leaving.toStorage(storageKey, plain), plain)
})

void t.test(
  'built-in and custom resources are identified by storage key, and other keys are not encrypted',
  async (t) => {
    const encrypts = async (resources: string, key: string) =>
      (await transformer(resources, aes('aesgcm', 'key1', 'k')).toStorage(key, plain)) !== plain
    t.ok(await encrypts('services', '/registry/services/specs/default/a'))
    t.notOk(await encrypts('services', '/registry/services/endpoints/default/a'))
    t.ok(await encrypts('deployments.apps', '/registry/deployments/default/a'))
    t.ok(await encrypts('"*.apps"', '/registry/deployments/default/a'))
    t.notOk(await encrypts('"*."', '/registry/deployments/default/a'))
    t.ok(await encrypts('"*."', '/registry/events/default/a'))
    t.ok(await encrypts('widgets.example.com', '/registry/example.com/widgets/default/a'))
    t.ok(await encrypts('"*.*"', '/registry/example.com/widgets/default/a'))
    t.notOk(await encrypts('"*.*"', '/registry/skedia/nodeports/30000'))
  },
)

void t.test('the first matching rule applies, and wildcards shadow later rules', (t) => {
  const rule = (resource: string, name: string) => ({
    resources: [resource],
    keys: [{ provider: 'aesgcm' as const, name, secret: new Uint8Array(32) }],
  })
  const names = (resource: string, ...rules: readonly ReturnType<typeof rule>[]) =>
    encryptionKeysOf(rules, resource).map((key) => (key.provider === 'identity' ? '' : key.name))
  t.same(names('secrets', rule('secrets', 'a'), rule('*.*', 'b'), rule('secrets', 'c')), ['a'])
  t.same(names('secrets', rule('*.', 'a'), rule('secrets', 'b')), ['a'])
  t.same(names('secrets', rule('secrets', 'a'), rule('secrets', 'b')), ['a', 'b'])
  t.same(names('pods', rule('secrets', 'a')), [''])
  t.end()
})

void t.test('configuration errors name the field and never include a secret', (t) => {
  const good = aes('aesgcm', 'key1', 'k')
  const wrong: readonly (readonly [string, RegExp])[] = [
    [configuration('secrets', '{kms: {apiVersion: v2, name: a}}'), /providers\[0\]\.kms\.endpoint/],
    [configuration('secrets', '{kms: {name: a}}'), /kms\.apiVersion: must be v2/],
    [configuration('secrets', '{}'), /exactly one of/],
    [configuration('secrets'), /providers: at least one/],
    [configuration('', good), /resources\[0\]\.resources: at least one/],
    [configuration('"*"', good), /use "\*\."/],
    [configuration('secrets, "*."', good), /\*\. covers secrets already/],
    [configuration('secrets, secrets', good), /duplicated/],
    [configuration('Secrets', good), /must be like secrets/],
    [
      configuration('secrets', '{aesgcm: {keys: [{name: a, secret: c2hvcnQ=}]}}'),
      /secret: must have .* found 5$/,
    ],
    [
      configuration('secrets', '{aesgcm: {keys: [{name: a, secret: "!hidden"}]}}'),
      /secret: must be in base64$/,
    ],
    [configuration('secrets', good).replace('/v1\n', '/v1beta1\n'), /apiVersion: must be/],
  ]
  for (const [text, expected] of wrong) t.throws(() => parseEncryptionConfiguration(text), expected)
  t.end()
})
