/** The life of a cluster as a layer of the simulation. The driver shrinks its events like any schedule. */
import { messageOf } from '../../../platform/assert.ts'
import { seededRandom } from '../../../platform/random.ts'
import type { BaseScenario, Layer } from '../../sim/layer.ts'
import { checkScenario } from '../../sim/scenario-rules.ts'
import { Simulation } from '../../sim/simulation.ts'
import { sampleEvents } from '../events.ts'
import { Life } from '../life.ts'
import { LifeViolation } from '../observer.ts'
import { SimLifeMachine } from './machine.ts'

const eventsPerSeed = 3
const hourMs = 3_600_000

export const lifeLayer: Layer = {
  scenarioOf: (seed) => {
    const schedule = sampleEvents(
      eventsPerSeed,
      seededRandom(seed)
        .fork('life')
        .int(2 ** 31),
    )
    return { scope: 'life', seed: String(seed), schedule }
  },
  parse: (value) => {
    checkScenario(value, ['life'], {})
    return value as BaseScenario // unsafe: every field was checked above
  },
  run: async (scenario, options) => {
    const simulation = new Simulation(BigInt(scenario.seed), scenario.schedule.length * hourMs)
    const living = live(simulation, async (life) => {
      for (const event of scenario.schedule) await life.suffer(event)
    })
    await simulation.run(living, options)
    return simulation.resultOf(scenario, { subject: 'the life of a cluster' })
  },
  simplerThan: () => [],
  shrinkRunsMax: 30,
  describe: () => [],
}

/** Creates a cluster on a simulated machine and runs `story`. Its failure is a violation. */
export async function live(
  simulation: Simulation,
  story: (life: Life, machine: SimLifeMachine) => Promise<void>,
): Promise<void> {
  const { world } = simulation
  const machine = new SimLifeMachine(simulation)
  const life = new Life({
    machine,
    random: world.random.fork('life'),
    log: (line) => world.log('world', 'life', line),
  })
  try {
    await machine.install()
    await life.begin()
    await story(life, machine)
  } catch (error) {
    if (error instanceof LifeViolation)
      simulation.violate(error.oracle, error.message.slice(error.oracle.length + 2))
    else simulation.violate('crash', (error instanceof Error && error.stack) || messageOf(error))
  }
}
