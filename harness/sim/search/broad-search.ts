/** The search of `--time`, which always continues with the layer that is furthest below its share. */
import { defined } from '../../../lib/platform/assert.ts'
import type { TargetedScenarios } from './targeted-scenarios.ts'
import type { SeedSearch, Strategy } from './batch.ts'
import { layerNamed } from '../layers/catalog.ts'

/** One item in this many repeats an earlier seed of its layer, and targets a counter that the seed missed. */
const targetedRunEvery = 3

export function broadSearch(
  { layers, workload }: SeedSearch,
  targetedScenarios: TargetedScenarios,
): Strategy {
  const turns = layers.map(({ name, base, stride }) => ({
    name,
    stride,
    seed: BigInt(base),
    count: 0,
    used: 0,
  }))
  const current = () => defined(turns[0], 'a layer')
  return {
    next: async () => {
      const turn = current()
      turn.count += 1
      const scenario = turn.count % targetedRunEvery === 0 && targetedScenarios.take(turn.name)
      if (scenario) return { scenario }
      const seed = String(turn.seed)
      turn.seed += BigInt(turn.stride)
      if (workload === undefined) return { layer: turn.name, seed }
      return { scenario: (await layerNamed(turn.name).load()).scenarioOf(BigInt(seed), workload) }
    },
    learn: (_layer, { scope }, cpuMs) => {
      current().used += (cpuMs + 1) / layerNamed(scope).share
      turns.sort((a, b) => a.used - b.used)
      return []
    },
  }
}
