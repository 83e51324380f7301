/**
 * Runs scenarios one after the other in this process, and prints one `Outcome` for each as a line of JSON.
 *
 *     node dist/harness/sim/worker.js <a Batch as JSON>
 */
import { watchParent } from '../../platform/node/parent.ts'
import type { Batch, Outcome } from './batch.ts'
import { layerNamed } from './layers/catalog.ts'
import { shrink } from './shrink.ts'

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return Math.round((user + system) / 1000)
}

async function work(batch: Batch): Promise<void> {
  let fail: (error: unknown) => void = (error) => {
    throw error
  }
  process.on('unhandledRejection', (error) => fail(error))
  const onStart = (failRun: typeof fail): void => {
    fail = failRun
  }
  // One bug fails many seeds, and shrinking costs dozens of runs.
  let mayShrink = batch.shrinks
  for (const item of batch.items) {
    const layer = await layerNamed(typeof item === 'string' ? batch.scope : item.scenario.scope).load()
    const { scenario, untilMs } =
      typeof item === 'string' ? { scenario: layer.scenarioOf(BigInt(item)), untilMs: undefined } : item
    const startMs = cpuMs()
    const result = await layer.run(scenario, { untilMs, onStart })
    const tookMs = cpuMs() - startMs
    const { verdict, strikes, history } = result.run
    const isViolated = verdict.result === 'violated'
    const shown = isViolated && mayShrink ? await shrink(layer, result, { onStart }) : result
    const outcome: Outcome = {
      ...result,
      seed: scenario.seed,
      result: verdict.result,
      cpuMs: tookMs,
      faults: strikes.length,
      operations: history.operations.length,
      run: batch.keepsRuns || verdict.result !== 'held' ? shown.run : undefined,
    }
    process.stdout.write(`${JSON.stringify(outcome)}\n`)
    mayShrink &&= !isViolated
    if (batch.huntMs !== undefined && (isViolated || cpuMs() > batch.huntMs)) return
  }
}

watchParent(() => process.exit(1))
await work(JSON.parse(process.argv[2] ?? '') as Batch) // unsafe: written by `runBatch`
