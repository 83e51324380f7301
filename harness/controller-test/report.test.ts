import t from 'tap'
import { findingText } from './report-text.ts'
import type { Problem, TraceEntry } from './types.ts'

const textOf = (problem: Problem, trace: readonly TraceEntry[] = []): string =>
  findingText({ perturbations: [], causes: [], step: 'a', problems: [problem], ignore: [], trace })

t.test('long values are cut so that their difference shows', async (t) => {
  const line = (sign: string, image: string) =>
    `${sign} data.spec: ${'x'.repeat(300)}${image}${'y'.repeat(300)}`
  const text = textOf({
    type: 'different',
    subject: 'ConfigMap a',
    details: [line('-', 'db:1'), line('+', 'db:2')],
  })
  t.match(text, /- data.spec: …x+db:1y+…\n +\+ data.spec: …x+db:2y+…\n/)
})

t.test('the write that did the harm is marked, and a refused one is not', async (t) => {
  const deletion = (resource: string, status: number): TraceEntry => ({
    type: 'request',
    request: { atMs: 0, verb: 'delete', resource, name: 'a', url: '', status },
  })
  const trace = [deletion('secrets', 200), deletion('secrets', 409), deletion('services', 200)]
  const text = textOf({ type: 'wrongly deleted', subject: 'Secret default/a', details: [] }, trace)
  t.same(text.match(/delete .*◀.*/g), ['delete secrets a → 200  ◀ wrongly deleted'])
})
