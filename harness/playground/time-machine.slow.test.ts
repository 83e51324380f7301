import * as fc from 'fast-check'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { openingActions } from './manifests.ts'
import { createPlaygroundService } from './service.ts'
import { generatedPlans, type GeneratedRun, runPlan, web } from './testing/generated-runs.ts'
import { type RunState, TimeMachine } from './time-machine.ts'
import type { StartWorker } from './worker-client.ts'

const timeout = 300_000
t.setTimeout(2 * timeout)

/** A time machine whose workers run in this thread. */
function open(plan: Omit<GeneratedRun, 'endUs'>) {
  const states: RunState[] = []
  const start: StartWorker = (receive) => ({ post: createPlaygroundService(receive), terminate: () => {} })
  const onError = (message: string) => t.fail(message)
  const machine = new TimeMachine({
    start,
    setup: plan,
    actions: plan.actions,
    onChange: (state) => states.push(state),
    onError,
  })
  return { machine, states, state: () => defined(states.at(-1), 'a state') }
}

const ordinary = { seed: 1, machines: 3, actions: openingActions(3) } as const
const killOf = (target: string) => ({ type: 'command', command: { action: 'kill', target } }) as const

t.test('pauses, steps and looks do not change a run', { timeout }, async (t) => {
  for (const plan of await fc.sample(generatedPlans(3, 10), { numRuns: runs(2) })) {
    const { machine, state } = open(plan)
    await machine.goTo(0)
    for (let turn = 1; state().position.atUs < plan.endUs - 2_000_000; turn += 1) {
      await machine.play(turn * 7_919, turn % 2 === 0)
      if (state().recording.frames.at(-1)?.leader) await machine.step('message')
      const [object] = await state().client.call('listObjects')
      if (object) await state().client.call('details', object)
      await state().client.call('trace')
    }
    await machine.goTo(plan.endUs)
    t.same(machine.save(), await runPlan(plan))
  }
})

t.test('a step ends at a message, and an action there replays exactly', { timeout }, async (t) => {
  const { machine, state } = open(ordinary)
  await machine.goTo(1_000_000)
  const leader = defined(state().recording.frames.at(-1)?.leader ?? undefined, 'a leader')
  await machine.act(killOf(leader))
  const sentences: string[] = []
  for (let count = 0; count < 12; count += 1) {
    await machine.step('message')
    sentences.push(defined(state().view.message, 'a sentence'))
  }
  t.match(sentences.join('\n'), /vote[^]*leader/)
  await machine.act({ type: 'scale', object: web, replicas: 5 })
  await machine.play(2_000_000, true)
  t.equal(
    Object.values(state().view.containers).reduce((sum, count) => sum + count),
    5,
  )
  t.same(await runPlan(machine.save()), machine.save())
})

t.test(
  'going back starts from a spare, and keeps later actions until there is a new one',
  { timeout },
  async (t) => {
    const { machine, states, state } = open(ordinary)
    await machine.goTo(40_000_000)
    await machine.act(killOf('m1'))
    await machine.goTo(46_000_000)
    const whole = machine.save()
    while (await machine.prepare());
    states.length = 0
    await machine.goTo(39_000_000)
    t.ok(Number(states[0]?.seeking?.atUs) > 20_000_000, 'the replay begins in the middle of the run')
    t.same(state().recording.frames.at(-1)?.faults, [])
    t.match(
      state().recording.story.map(({ text }) => text),
      [/The store has 3 members/, 'Applied Deployment web.'],
    )
    await machine.goTo(46_000_000)
    t.same(machine.save(), whole)
    await machine.goTo(1_000_000)
    await machine.act(killOf('m2'))
    await machine.goTo(2_000_000)
    t.same(state().actions.slice(1), [{ atUs: 1_000_000, ...killOf('m2') }])
    t.same(state().recording.frames.at(-1)?.faults, [{ kind: 'killed', target: 'm2' }])
  },
)

t.test('a workload without bounds ends the run, and going back undoes it', { timeout }, async (t) => {
  const { machine, state } = open(ordinary)
  await machine.goTo(1_000_000)
  await machine.act({ type: 'scale', object: web, replicas: 1_000_000 })
  await machine.goTo(600_000_000)
  t.match(state().position.failure, /more than 2,000 objects/)
  await t.rejects(machine.act(killOf('m1')), /the run has ended/)
  await machine.goTo(999_999)
  t.equal(state().position.failure, undefined)
})
