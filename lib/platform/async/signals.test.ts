import t from 'tap'
import { getEventListeners } from 'node:events'
import { withAnySignal } from './signals.ts'

t.test(
  'the combined signal aborts with the first reason, even if a source has already aborted',
  async (t) => {
    const first = new AbortController()
    const second = new AbortController()
    await withAnySignal([first.signal, second.signal], async (signal) => {
      t.equal(signal.aborted, false)
      second.abort('second')
      first.abort('first')
      t.equal(signal.reason, 'second')
    })
    t.equal(await withAnySignal([first.signal], async (signal) => String(signal.reason)), 'first')
  },
)

t.test('no listener remains on a source after the work has ended', async (t) => {
  const { signal } = new AbortController()
  await withAnySignal([signal], async () => {})
  await t.rejects(withAnySignal([signal], () => Promise.reject(new Error('failed'))))
  t.same(getEventListeners(signal, 'abort'), [])
})
