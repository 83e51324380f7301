/** A cluster's life as a layer of the simulation. The layer's name selects the components and the events. */
import { trusted } from '../../../../lib/api/meta/json.ts'
import { type Fault, faultOperationNames } from '../../../../lib/faults/fault.ts'
import { messageOf } from '../../../../lib/platform/assert.ts'
import { pick, seededRandom } from '../../../../lib/platform/random.ts'
import type { BaseScenario, Layer } from '../layer.ts'
import {
  between,
  checkScenario,
  scenarioMsMax,
  listRule,
  oneOf,
  optional,
  recordRule,
} from '../../../workloads/scenario-rules.ts'
import { Simulation } from '../../run/simulation.ts'
import { type Mix, roundsOf, sampleEvents } from '../../../workloads/life/events.ts'
import { LifeViolation } from '../../../workloads/life/observer.ts'
import { Operations } from './operations.ts'
import { SimSite } from './site.ts'

const roundsPerSeed = 3
const layouts = ['--members 3', '--members 3', '--machines 3', '--machines 3', '--members 5']
const atOnce = { target: 'machine', atMs: 0, durationMs: 0 }

interface LifeScenario extends BaseScenario {
  /** The number of local machines in a cluster with pods. By default, the cluster has one node. */
  readonly machines?: number
}

/** Up to release 0.6.0, a scenario listed its operations apart from its schedule. */
interface SavedScenario extends LifeScenario {
  readonly actions?: readonly { readonly kind: (typeof faultOperationNames)[number]; readonly seed: number }[]
}

export function lifeLayer(scope: Mix): Layer {
  return {
    scenarioOf: (seed) => {
      const random = seededRandom(seed).fork(scope)
      return { scope, seed: String(seed), schedule: sampleEvents(scope, roundsPerSeed, random.int(2 ** 31)) }
    },
    parse: (value) => {
      const action = recordRule({ kind: oneOf(faultOperationNames), seed: between(0, 2 ** 31) })
      checkScenario(value, [scope], {
        actions: optional(listRule(action)),
        machines: optional(between(3, 3)),
      })
      const { actions = [], ...scenario } = trusted<SavedScenario>(value)
      const listed = actions.map(
        ({ kind, seed }): Fault => ({ kind: 'operation', name: kind, seed, ...atOnce }),
      )
      return { ...scenario, schedule: [...listed, ...scenario.schedule] }
    },
    run: async (scenario, options) => {
      const simulation = new Simulation(BigInt(scenario.seed), (scenario.schedule.length + 1) * scenarioMsMax)
      const site = new SimSite(simulation, { hasPods: scope === 'life' })
      const living = live(site, scenario).catch((error: unknown) =>
        error instanceof LifeViolation
          ? simulation.violate(error.oracle, error.message.slice(error.oracle.length + 2))
          : simulation.violate('crash', (error instanceof Error && error.stack) || messageOf(error)),
      )
      await simulation.run(living, options)
      return simulation.resultOf(scenario, {
        subject: 'the life of a cluster',
        injections: site.life.injections,
      })
    },
    simplerThan: () => [],
    shrinkRunsMax: scope === 'life' ? 30 : 100,
    describe: () => [],
  }
}

async function live(site: SimSite, { scope, schedule, machines }: LifeScenario): Promise<void> {
  const hasPods = !site.withStore
  if (scope === 'operations') site.simulation.drawLimits()
  const operations = new Operations(site)
  const flags = hasPods
    ? machines
      ? ['--machines', `${machines}`]
      : []
    : ['--runtime', 'fake', ...pick(site.simulation.world.random.fork('layout'), layouts).split(' ')]
  await (scope === 'operations' ? operations.createCluster() : site.life.begin(site.addMachine(), ...flags))
  for (const round of roundsOf(schedule)) await site.life.suffer(round, (event) => operations.perform(event))
  if (scope !== 'operations') return
  await Promise.all(site.machines.map((machine) => machine.reboot({ losesUnsynced: true })))
  await site.life.settle()
}
