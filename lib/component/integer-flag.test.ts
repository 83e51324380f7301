import t from 'tap'
import { integer } from './integer-flag.ts'

void t.test('an integer flag accepts its bounds and every notation of earlier releases', async (t) => {
  t.same(['1', '7', '+3', '0x4'].map(integer(1, 7)), [1, 7, 3, 4])
  t.same(['-1', '8e9'].map(integer()), [-1, 8_000_000_000])
})

void t.test('anything else is rejected with the expected range', async (t) => {
  for (const text of ['', ' ', '-1', '8', '1.5', 'two', 'Infinity'])
    t.throws(() => integer(0, 7)(text), { message: 'expected an integer from 0 to 7.' }, text)
  t.throws(() => integer(1)('0'), { message: 'expected an integer of at least 1.' })
  t.throws(() => integer()('1e30'), { message: 'expected an integer.' })
})
