import * as fc from 'fast-check'
import t from 'tap'
import { messageOf } from '../../lib/platform/assert.ts'
import { configMap } from './cluster.conformance.ts'
import { startCluster } from '../../cli/exports/index.ts'

const timeout = 600_000

t.setTimeout(timeout)
t.test(
  'after faults in any order, a write succeeds exactly if the status shows what it needs',
  { timeout },
  async (t) => {
    await using cluster = await startCluster({ isolation: 'sim', machines: 3 })
    const call = fc.tuple(
      fc.constantFrom('kill', 'pause', 'cut', 'powerOff', 'start', 'resume'),
      fc.constantFrom('m1', 'm2', 'a3', 'n1', 'n2'),
    )
    const faulty = async () =>
      (await cluster.status())
        .filter(({ state, isCut }) => isCut || /down|paused/.test(state))
        .map(({ name }) => name)
    const write = (name: string) =>
      cluster.waitFor('a write', () => cluster.apply(configMap(name)).then(() => true), { timeoutMs: 15_000 })
    const rounds = await fc.sample(fc.array(call, { minLength: 2, maxLength: 6 }), { seed: 1, numRuns: 12 })
    for (const [round, calls] of rounds.entries()) {
      for (const [action, target] of calls)
        await cluster.faults[action](target).then(
          async () => {
            if (action !== 'start' && action !== 'resume') t.ok((await faulty()).includes(target))
          },
          (error: unknown) => t.match(messageOf(error), /^cannot /),
        )
      const names = await faulty()
      const countOf = (prefix: string) => names.filter((name) => name.startsWith(prefix)).length
      const isWritten = await write(`during-${round}`).catch(() => false)
      t.equal(isWritten, countOf('m') < 2 && countOf('a') < 3, calls.join(' '))
      await cluster.faults.heal()
      t.same(await faulty(), [])
      await write(`after-${round}`)
    }
  },
)
