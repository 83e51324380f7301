/**
 * Runs scenarios one after the other in this process, and prints one `Outcome` for each as a line of JSON.
 *
 *     node dist/harness/sim/worker.js <a Batch as JSON>
 */
import { startCounting } from '../../platform/coverage.ts'
import { watchParent } from '../../platform/node/parent.ts'
import { missesText } from '../report/run-text.ts'
import type { Batch, Item, Outcome, Search } from './batch.ts'
import type { BaseScenario, Layer } from './layer.ts'
import { layerNamed } from './layers/catalog.ts'
import { shrink } from './shrink.ts'

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Each item of this many repeats an earlier seed of its layer, aimed at a counter that the seed missed. */
const aimEvery = 3

/** By layer and counter. */
const aims = new Map<string, Map<string, BaseScenario>>()

/** By name, how many runs of this process have reached a counter, and how many were aimed at it. */
const counters = new Map<string, number>()
const attempts = new Map<string, number>()

/** The lowest is aimed at next, so a counter that no run has reached gets the most attempts. */
function rankOf(counter: string): number {
  return ((attempts.get(counter) ?? 0) + 1) * ((counters.get(counter) ?? 0) + 1) ** 2
}

/** Always continues with the layer that is furthest below its share. */
function* search({ layers, wallMs = Infinity, cpuMs: cpuMsMax = Infinity }: Search): Generator<Item> {
  const turns = layers.map(({ name, base, stride }) => ({
    name,
    stride,
    seed: BigInt(base),
    count: 0,
    used: 0,
  }))
  for (let turn = turns[0]; turn; turn = turns.sort((a, b) => a.used - b.used)[0]) {
    const startMs = cpuMs()
    if (turn.used > 0 && (startMs >= cpuMsMax || process.uptime() * 1000 >= wallMs)) return
    turn.count += 1
    const [counter = '', scenario] =
      [...(aims.get(turn.name) ?? [])].sort(([a], [b]) => rankOf(a) - rankOf(b))[0] ?? []
    if (scenario && turn.count % aimEvery === 0) {
      aims.get(turn.name)?.delete(counter)
      attempts.set(counter, (attempts.get(counter) ?? 0) + 1)
      yield { scenario }
    } else {
      yield { layer: turn.name, seed: String(turn.seed) }
      turn.seed += BigInt(turn.stride)
    }
    turn.used += (cpuMs() - startMs + 1) / layerNamed(turn.name).share
  }
}

/** Takes the counts of one run, and returns what is new. */
function learn(
  layer: Layer,
  scenario: BaseScenario,
  counts: ReadonlyMap<string, number>,
): Outcome['counters'] {
  const own = aims.get(scenario.scope) ?? new Map<string, BaseScenario>()
  aims.set(scenario.scope, own)
  const news: Record<string, boolean> = {}
  for (const [name, count] of counts) {
    const before = counters.get(name)
    // An aimed run can do what no seed does, so it declares nothing.
    if (before === undefined && count === 0 && 'aim' in scenario) continue
    if (before === undefined || (before === 0 && count > 0)) news[name] = count > 0
    const runs = (before ?? 0) + Number(count > 0)
    counters.set(name, runs)
    const aimed = layer.aimAt?.(scenario, name, runs)
    if (aimed) own.set(name, aimed)
    else if (count > 0) own.delete(name)
  }
  return news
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
  for (const item of 'items' in batch.work ? batch.work.items : search(batch.work)) {
    const layer = await layerNamed('layer' in item ? item.layer : item.scenario.scope).load()
    const startMs = cpuMs()
    const { scenario, untilMs } =
      'layer' in item ? { scenario: layer.scenarioOf(BigInt(item.seed)), untilMs: undefined } : item
    const counts = startCounting()
    const result = await layer.run(scenario, { untilMs, onStart })
    const workerCpuMs = cpuMs()
    const { verdict, strikes, history } = result.run
    const isViolated = verdict.result === 'violated'
    const smallest = isViolated && mayShrink ? await shrink(layer, result, { onStart }) : result
    // Recording would slow down the search, so a run that gets a report is repeated.
    const isReported = batch.keepsRuns || (isViolated && batch.records)
    const recorded = isReported
      ? await layer.run(smallest.run.scenario, { untilMs, onStart, isRecorded: true })
      : undefined
    const record = recorded?.traceHash === smallest.traceHash ? recorded.run.record : undefined
    const run = batch.keepsRuns || verdict.result !== 'held' ? { ...smallest.run, record } : undefined
    const outcome: Outcome = {
      ...result,
      layer: scenario.scope,
      seed: scenario.seed,
      result: verdict.result,
      cpuMs: workerCpuMs - startMs,
      workerCpuMs,
      faults: strikes.length,
      operations: history.operations.length,
      warnings: 'items' in batch.work && 'scenario' in item ? missesText(result.run) : '',
      counters: learn(layer, scenario, counts),
      run,
      description: run ? layer.describe(run.scenario) : [],
    }
    process.stdout.write(`${JSON.stringify(outcome)}\n`)
    mayShrink &&= !isViolated
    if (isViolated && batch.bails) return
  }
}

watchParent(() => process.exit(1))
await work(JSON.parse(process.argv[2] ?? '') as Batch) // unsafe: written by `runBatch`
