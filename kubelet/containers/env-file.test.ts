import t from 'tap'
import { envFileValue } from './env-file.ts'

t.test('values are single-quoted, may span lines, and the first one counts', async (t) => {
  const text = "# settings\n\n  A='one # two' # note\nB='x\nC=y'\nEMPTY= 'z'\nA='later'"
  t.same(
    ['A', 'B', 'C', 'EMPTY'].map((key) => envFileValue(text, key)),
    ['one # two', 'x\nC=y', undefined, undefined],
  )
})

t.test('a malformed line is named by its number', async (t) => {
  for (const line of ['A=1', 'A="1"', "A ='1'", "A='1' x", "A='1", 'A', "='1'"])
    t.throws(() => envFileValue(`OK='1'\n${line}\n`, 'B'), /^line 2 is not/, line)
})
