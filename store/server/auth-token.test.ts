import { generateKeyPairSync, type KeyObject, verify } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { signMethods } from '../../lib/platform/crypto.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { openTokens } from './auth-token.ts'

const directory = mkdtempSync(join(tmpdir(), 'tokens-'))
t.teardown(() => rmSync(directory, { recursive: true }))
const platform = {
  crypto: createNodeCrypto(),
  files: createNodeFiles(),
  clock: {
    wallMs: () => 1_000_000,
    slowdown: () => 1,
    monotonicMs: () => 0,
    setTimer: () => ({ cancel: () => {} }),
  },
}

interface Pair {
  readonly publicKey: KeyObject
  readonly privateKey: KeyObject
}

function write(name: string, { publicKey, privateKey }: Pair): string {
  writeFileSync(join(directory, `${name}.pub`), publicKey.export({ type: 'spki', format: 'pem' }))
  writeFileSync(join(directory, `${name}.key`), privateKey.export({ type: 'pkcs8', format: 'pem' }))
  return name
}

const p256 = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const rsa = write('rsa', generateKeyPairSync('rsa', { modulusLength: 2048 }))
const keys: Readonly<Record<string, string>> = {
  RS: rsa,
  PS: rsa,
  ES256: write('p256', p256),
  ES384: write('p384', generateKeyPairSync('ec', { namedCurve: 'P-384' })),
  ES512: write('p521', generateKeyPairSync('ec', { namedCurve: 'P-521' })),
  EdDSA: write('ed25519', generateKeyPairSync('ed25519')),
  HS: 'secret',
}
writeFileSync(join(directory, 'secret.key'), Buffer.from([0, 255, 1, 254, 2]))

const open = (method: string, options: string) => openTokens(platform, `jwt,sign-method=${method},${options}`)
const file = (name: string) => join(directory, name)
const caller = { user: 'joe', authRevision: 7 }

void t.test('a token of each etcd signing method verifies with its key and with no other method', (t) => {
  for (const method of signMethods) {
    const name = keys[method] ?? keys[method.slice(0, 2)] ?? ''
    const signer = open(method, `priv-key=${file(`${name}.key`)}`)
    const checker = method.startsWith('HS') ? signer : open(method, `pub-key=${file(`${name}.pub`)}`)
    const token = String(signer?.issue(caller))
    t.same(checker?.callerOf(token), caller, method)
    const [head, , signature] = token.split('.')
    const claims = Buffer.from('{"username":"root","revision":7,"exp":9999999999}').toString('base64url')
    t.equal(checker?.callerOf(`${head}.${claims}.${signature}`), undefined, `${method}, forged`)
  }
  const other = open('PS256', `pub-key=${file('rsa.pub')}`)
  t.equal(other?.callerOf(String(open('RS256', `priv-key=${file('rsa.key')}`)?.issue(caller))), undefined)
  t.end()
})

void t.test('an ECDSA signature is two concatenated integers, as in RFC 7518', (t) => {
  const [head, claims, signature] = String(
    open('ES256', `priv-key=${file('p256.key')}`)?.issue(caller),
  ).split('.')
  const signed = Buffer.from(signature ?? '', 'base64url')
  t.equal(signed.length, 64)
  const key = { key: p256.publicKey, dsaEncoding: 'ieee-p1363' } as const
  t.ok(verify('sha256', Buffer.from(`${head}.${claims}`), key, signed))
  t.end()
})

void t.test('a key that does not match the signing method is rejected at startup', (t) => {
  t.throws(() => open('ES256', `priv-key=${file('rsa.key')}`), { message: /ES256 does not sign with/ })
  t.throws(() => open('ES384', `pub-key=${file('p256.pub')}`), { message: /ES384 does not sign with/ })
  t.throws(() => open('RS256', `priv-key=${file('ed25519.key')}`), { message: /RS256 does not sign with/ })
  t.throws(() => open('RS256', `priv-key=${file('secret.key')}`), { message: /does not contain a PEM key/ })
  t.end()
})
