import t from 'tap'
import { parseTokenOptions } from './token-options.ts'

void t.test('simple and jwt options are parsed', (t) => {
  t.strictSame(parseTokenOptions('simple'), { type: 'simple' })
  t.strictSame(parseTokenOptions('jwt,sign-method=RS256,pub-key=/a,priv-key=/b,ttl=1h1.5m'), {
    type: 'jwt',
    method: 'RS256',
    publicKeyFile: '/a',
    privateKeyFile: '/b',
    ttlMs: 3_690_000,
  })
  t.match(parseTokenOptions('jwt,pub-key=/a,sign-method=RS256'), {
    ttlMs: 300_000,
    privateKeyFile: undefined,
  })
  t.end()
})

void t.test('invalid options are rejected with an error that names the bad part', (t) => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ['', /found ; expected simple/],
    ['nop', /found nop/],
    ['jwt', /sign-method is not given/],
    ['jwt,sign-method=none,priv-key=/k', /sign-method is none; expected one of RS256, /],
    ['jwt,sign-method=HS256,pub-key=/k', /one secret to sign and verify/],
    ['jwt,sign-method=RS256', /neither pub-key nor priv-key/],
    ['jwt,sign-method=RS256,pub-key=/a,ttl=soon', /ttl is soon/],
    ['jwt,sign-method=RS256,pub-key=/a,pub-key=/b', /given twice/],
    ['jwt,sign-method=RS256,key=/a', /found key=\/a/],
  ]
  for (const [text, message] of cases) t.throws(() => parseTokenOptions(text), { message })
  t.end()
})
