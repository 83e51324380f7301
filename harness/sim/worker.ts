/**
 * Runs scenarios one after the other in this process, and prints one `Outcome` for each as a line of JSON.
 *
 *     node dist/harness/sim/worker.js <a Batch as JSON>
 */
import { startCounting } from '../../platform/coverage.ts'
import { watchParent } from '../../platform/node/parent.ts'
import type { Batch, Item, Outcome, Search } from './batch.ts'
import { layerNamed } from './layers/catalog.ts'
import { shrink } from './shrink.ts'

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Always continues with the layer that is furthest below its share. */
function* search({ layers, wallMs = Infinity, cpuMs: cpuMsMax = Infinity }: Search): Generator<Item> {
  const turns = layers.map(({ name, base, stride }) => ({ name, stride, seed: BigInt(base), used: 0 }))
  for (let turn = turns[0]; turn; turn = turns.sort((a, b) => a.used - b.used)[0]) {
    const startMs = cpuMs()
    if (turn.used > 0 && (startMs >= cpuMsMax || process.uptime() * 1000 >= wallMs)) return
    yield { layer: turn.name, seed: String(turn.seed) }
    turn.seed += BigInt(turn.stride)
    turn.used += (cpuMs() - startMs + 1) / layerNamed(turn.name).share
  }
}

async function work(batch: Batch): Promise<void> {
  let fail: (error: unknown) => void = (error) => {
    throw error
  }
  process.on('unhandledRejection', (error) => fail(error))
  const onStart = (failRun: typeof fail): void => {
    fail = failRun
  }
  const counts = startCounting()
  let reported = 0
  // One bug fails many seeds, and shrinking costs dozens of runs.
  let mayShrink = batch.shrinks
  for (const item of 'items' in batch.work ? batch.work.items : search(batch.work)) {
    const layer = await layerNamed('layer' in item ? item.layer : item.scenario.scope).load()
    const startMs = cpuMs()
    const { scenario, untilMs } =
      'layer' in item ? { scenario: layer.scenarioOf(BigInt(item.seed)), untilMs: undefined } : item
    const result = await layer.run(scenario, { untilMs, onStart })
    const workerCpuMs = cpuMs()
    const { verdict, strikes, history } = result.run
    const isViolated = verdict.result === 'violated'
    const smallest = isViolated && mayShrink ? await shrink(layer, result, { onStart }) : result
    const run = batch.keepsRuns || verdict.result !== 'held' ? smallest.run : undefined
    const outcome: Outcome = {
      ...result,
      layer: scenario.scope,
      seed: scenario.seed,
      result: verdict.result,
      cpuMs: workerCpuMs - startMs,
      workerCpuMs,
      faults: strikes.length,
      operations: history.operations.length,
      reached: counts.size > reported ? [...counts.keys()].slice(reported) : [],
      run,
      description: run ? layer.describe(run.scenario) : [],
    }
    reported = counts.size
    process.stdout.write(`${JSON.stringify(outcome)}\n`)
    mayShrink &&= !isViolated
    if (isViolated && batch.bails) return
  }
}

watchParent(() => process.exit(1))
await work(JSON.parse(process.argv[2] ?? '') as Batch) // unsafe: written by `runBatch`
