import t from 'tap'
import { AssertionFailed } from '../../lib/platform/assert.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { newEntry } from '../state/directory/journal.ts'
import { runOperation } from './runner.ts'

/** Runs an operation of one step, which throws each of `errors` in turn. */
async function failWith(...errors: Error[]) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'supervisor', machine: world.machine('host') })
  platform.files.makeDirectory('/cluster')
  let isFatal = false
  const fatal = () => {
    isFatal = true
  }
  const running = runOperation(
    { platform: { ...platform, fatal }, dir: '/cluster', signal: new AbortController().signal },
    newEntry({ kind: 'rotation', id: '1', subjects: ['ca'] }),
    {
      observe: async () => undefined,
      plan: (_, { completed }) => (completed.length > 0 ? undefined : { kind: 'work', name: 'work' }),
      perform: async () => {
        if (errors.length > 0) throw errors.shift()
      },
    },
  )
  const [{ status }] = await Promise.allSettled([running, world.run(5000)])
  return { status, isFatal }
}

t.test('a failed step is retried, but a failed assertion is fatal', async (t) => {
  t.same(await failWith(new Error('refused')), { status: 'fulfilled', isFatal: false })
  t.same(await failWith(new AssertionFailed('broken')), { status: 'rejected', isFatal: true })
})
