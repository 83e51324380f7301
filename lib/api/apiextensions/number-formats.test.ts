import t from 'tap'
import { resolveFeatures } from '../features.ts'
import { numberFormatProblems } from './number-formats.ts'

const schema = {
  type: 'object',
  properties: { sizes: { type: 'array', items: { type: 'integer', format: 'int32' } } },
}

t.test('from 1.36 a new number must fit its format', async (t) => {
  const fields = (version: '1.35' | '1.36', previous?: object) =>
    numberFormatProblems(
      resolveFeatures({ version }),
      schema,
      { sizes: [2 ** 31 - 1, 2 ** 31] },
      previous,
    ).map(({ field }) => field)
  t.same(fields('1.36'), ['sizes[1]'])
  t.same(fields('1.36', { sizes: [0, 2 ** 31] }), [])
  t.same(fields('1.35'), [])
})
