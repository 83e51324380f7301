import t from 'tap'
import { seededRandom } from '../../lib/platform/random.ts'
import { indexOfToken, newTokenPrefix, SimpleTokens, tokenOf, tokenTtlMs } from './tokens.ts'

function make() {
  const clock = { nowMs: 0 }
  return { clock, tokens: new SimpleTokens({ nowMs: () => clock.nowMs }) }
}

void t.test('a token expires five minutes after its last use', (t) => {
  const { clock, tokens } = make()
  tokens.applied({ type: 'authenticate', user: 'joe', tokenPrefix: 'abc' }, 7)
  clock.nowMs = tokenTtlMs - 1
  t.equal(tokens.use('abc.7'), 'joe')
  clock.nowMs += tokenTtlMs - 1
  t.equal(tokens.use('abc.7'), 'joe')
  clock.nowMs += tokenTtlMs
  t.equal(tokens.use('abc.7'), undefined)
  t.equal(tokens.use('abc.8'), undefined)
  t.end()
})

void t.test('changing a user revokes only their tokens, and disabling auth revokes all', (t) => {
  const { tokens } = make()
  tokens.applied({ type: 'authenticate', user: 'joe', tokenPrefix: 'a' }, 1)
  tokens.applied({ type: 'authenticate', user: 'ann', tokenPrefix: 'b' }, 2)
  tokens.applied({ type: 'user-delete', user: 'joe' }, 3)
  t.strictSame([tokens.use('a.1'), tokens.use('b.2')], [undefined, 'ann'])
  tokens.applied({ type: 'disable' }, 4)
  t.equal(tokens.use('b.2'), undefined)
  t.end()
})

void t.test('expired tokens are dropped when new ones are issued', (t) => {
  const { clock, tokens } = make()
  for (let index = 0; index < 100; index += 1) {
    tokens.applied({ type: 'authenticate', user: 'joe', tokenPrefix: 'a' }, index)
  }
  clock.nowMs = tokenTtlMs
  tokens.applied({ type: 'authenticate', user: 'joe', tokenPrefix: 'a' }, 100)
  t.equal(tokens.size, 1)
  t.end()
})

void t.test('the log index is parsed only from well-formed tokens', (t) => {
  const prefix = newTokenPrefix(seededRandom(1n))
  t.match(prefix, /^[a-zA-Z]{16}$/)
  t.equal(indexOfToken(tokenOf(prefix, 42)), 42)
  for (const text of ['', 'abc', 'abc.', '.1', 'abc.1.2', 'abc.-1', 'eyJ.eyJ.x', `abc.${'9'.repeat(30)}`]) {
    t.equal(indexOfToken(text), undefined, text)
  }
  t.end()
})
