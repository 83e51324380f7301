/** Scenarios that are a list of actions, for layers whose faults are actions too instead of a schedule. */
import { messageOf } from '../../../lib/platform/assert.ts'
import { pick, type Random, seededRandom } from '../../../lib/platform/random.ts'
import { shorterLists } from '../../../lib/faults/arbitraries.ts'
import type { BaseScenario, Layer } from '../layers/layer.ts'
import { between, checkScenario, listRule, oneOf, recordRule } from '../../workloads/scenario-rules.ts'
import { Simulation } from '../run/simulation.ts'

export interface PlayerScenario extends BaseScenario {
  /**
   * An action's `seed`, together with the state when the action is played, determines its details. So an
   * action stays valid if shrinking removes others.
   */
  readonly actions: readonly { readonly kind: string; readonly seed: number }[]
}

export interface ActionPlayer<K> {
  start(): Promise<void>
  act(kind: K, random: Random): Promise<void> | void
  /** Checks the final state. */
  finish(): Promise<void>
  /** Logs details that are too costly to format in every run. */
  onViolation?(): void
}

interface PlayerLayerOptions<K extends string> {
  readonly scope: string
  readonly subject: string
  readonly length: number
  /** For each kind, its relative frequency and the percentage of seeds that use it at all. */
  readonly kinds: Readonly<Record<K, readonly [weight: number, percent: number]>>
  readonly playerOf: (simulation: Simulation) => ActionPlayer<K>
}

export function playerLayer<K extends string>(options: PlayerLayerOptions<K>): Layer<PlayerScenario> {
  const { scope, subject, length } = options
  const kinds = Object.keys(options.kinds) as K[] // unsafe: the keys of a literal
  const play = async (
    simulation: Simulation,
    player: ActionPlayer<K>,
    { actions }: PlayerScenario,
  ): Promise<void> => {
    await player.start()
    for (const { kind, seed } of actions) {
      simulation.world.log('world', 'action', kind)
      await player.act(kind as K, seededRandom(BigInt(seed))) // unsafe: generated from `kinds`, or parsed
      if (simulation.world.violations.length > 0) return
    }
    await player.finish()
  }
  return {
    scenarioOf: (seed) => {
      const random = seededRandom(seed).fork(scope)
      const used = kinds.filter((kind) => random.int(100) < options.kinds[kind][1])
      const lots = used.flatMap((kind) => Array.from({ length: options.kinds[kind][0] }, () => kind))
      const actions = Array.from({ length }, () => ({ kind: pick(random, lots), seed: random.int(2 ** 31) }))
      return { scope, seed: String(seed), schedule: [], actions }
    },
    parse: (value) => {
      checkScenario(value, [scope], {
        actions: listRule(recordRule({ kind: oneOf(kinds), seed: between(0, 2 ** 31) })),
      })
      return value as PlayerScenario // unsafe: every field was checked above
    },
    run: async (scenario, runOptions) => {
      const simulation = new Simulation(BigInt(scenario.seed))
      simulation.drawLimits()
      const player = options.playerOf(simulation)
      const playing = play(simulation, player, scenario).catch((error: unknown) =>
        simulation.violate('crash', (error instanceof Error && error.stack) || messageOf(error)),
      )
      simulation.onViolation.push(() => player.onViolation?.())
      await simulation.run(playing, runOptions)
      return simulation.resultOf(scenario, { subject })
    },
    *simplerThan(scenario) {
      for (const actions of shorterLists(scenario.actions)) yield { ...scenario, actions }
    },
    shrinkRunsMax: 400,
    describe: ({ actions }) => [`${actions.length} actions: ${actions.map(({ kind }) => kind).join(', ')}`],
  }
}
