import t from 'tap'
import { memoize } from './memoize.ts'

t.test('a repeated text is parsed once', async (t) => {
  const parse = memoize((text) => ({ text }))
  t.equal(parse('a'), parse('a'))
  t.same(parse('b'), { text: 'b' })
})

t.test('neither long texts nor many texts are retained', async (t) => {
  const parse = memoize((text) => ({ text }))
  const long = 'x'.repeat(1_000)
  t.not(parse(long), parse(long))
  const first = parse('first')
  for (let n = 0; n < 1_000; n += 1) parse(String(n))
  t.not(parse('first'), first)
})
