import t from 'tap'
import { PasswordError, passwordsMax } from '../crypto.ts'
import { createNodeCrypto } from './crypto.ts'

const crypto = createNodeCrypto()

function hashOf(password: string): Promise<string> {
  return new Promise((resolve, reject) =>
    crypto.hashPassword({ password }, (result) =>
      typeof result === 'string' ? resolve(result) : reject(result),
    ),
  )
}

function isRight(password: string, hash: string): Promise<boolean | PasswordError> {
  return new Promise((resolve) => crypto.verifyPassword({ password, hash }, resolve))
}

void t.test('a password matches only its own hash, and hashes are salted', async (t) => {
  const [first, second] = await Promise.all([hashOf('secret'), hashOf('secret')])
  t.match(first, /^\$2b\$10\$/)
  t.not(first, second)
  t.equal(await isRight('secret', first), true)
  t.equal(await isRight('Secret', first), false)
})

void t.test('a hash has the requested cost', (t) => {
  crypto.hashPassword({ password: 'secret', cost: 4 }, (result) => {
    t.match(result, /^\$2b\$04\$/)
    t.end()
  })
})

void t.test("etcd's hashes verify, and malformed hashes match nothing", async (t) => {
  // Made by etcd 3.4 (golang.org/x/crypto/bcrypt) for "rootpw".
  t.equal(await isRight('rootpw', '$2a$10$rep9TLU6goWXVHWM/jVITuBqGLVdKpteYryAeC7von9wOJXHGOgkS'), true)
  t.equal(await isRight('', ''), false)
  t.equal(await isRight('x', '$2b$10$short'), false)
})

void t.test('hashing does not block the event loop, and its queue is bounded', async (t) => {
  let turns = 0
  let isOver = false
  const count = () => {
    turns += 1
    if (!isOver) setImmediate(count)
  }
  setImmediate(count)
  await hashOf('secret')
  isOver = true
  t.ok(turns > 50, `${turns} event loop iterations during one hash`)
  const hash = await hashOf('secret')
  // Malformed hashes fail quickly, and only serve to fill the queue.
  const all = Array.from({ length: passwordsMax + 1 }, () => isRight('x', 'no hash'))
  const refused = (await Promise.all(all)).filter((result) => result instanceof PasswordError)
  t.match(refused, [{ code: 'busy' }])
  t.equal(await isRight('secret', hash), true)
})

void t.test('randomBytes returns the requested length', (t) => {
  t.equal(crypto.randomBytes(16).length, 16)
  t.end()
})
