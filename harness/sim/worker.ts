/**
 * Runs scenarios one after the other in this process, and prints one `SeedResult` for each as a line of JSON.
 * The `SearchBatch` is a line of JSON on standard input, because Linux limits an argument to 128 KiB.
 */
import { startCounting } from '../../lib/platform/instrumentation/coverage.ts'
import { watchParent } from '../../lib/platform/node/parent.ts'
import { missesText } from '../report/run-text.ts'
import { TargetedScenarios } from './search/targeted-scenarios.ts'
import type { SearchBatch, BatchItem, SeedResult, Strategy } from './search/batch.ts'
import { broadSearch } from './search/broad-search.ts'
import { causeOf } from './search/cause.ts'
import { FocusedSearch } from './search/focus/focused-search.ts'
import { layerNamed } from './layers/catalog.ts'
import { shrinkScenario } from './search/shrink.ts'

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/**
 * The CPU budget of shrinking, which delays the report. One attempt to shrink a livelock can take a minute.
 */
const shrinkCpuMsMax = 180_000

const targetedScenarios = new TargetedScenarios()

async function* itemsOf(work: SearchBatch['work']): AsyncGenerator<{ item: BatchItem; strategy?: Strategy }> {
  if ('items' in work) {
    yield* work.items.map((item) => ({ item }))
    return
  }
  const { layers, focus, wallMs = Infinity, cpuMs: cpuMsMax = Infinity, itemsMin = 0 } = work
  const strategy = focus
    ? new FocusedSearch(work, focus, targetedScenarios)
    : broadSearch(work, targetedScenarios)
  const runsMin = Math.max(itemsMin, focus ? 1 : layers.length)
  for (let runs = 0; runs < runsMin || (cpuMs() < cpuMsMax && process.uptime() * 1000 < wallMs); runs += 1)
    yield { item: await strategy.next(), strategy }
}

async function runAll(batch: SearchBatch): Promise<void> {
  let fail: (error: unknown) => void = (error) => {
    throw error
  }
  process.on('unhandledRejection', (error) => fail(error))
  const onStart = (failRun: typeof fail): void => {
    fail = failRun
  }
  // Shrink only the first failure of each group. One bug fails many seeds, and shrinking costs dozens of
  // runs.
  const shrunk = new Set<string>()
  const groupOf = batch.groupsByCause ? causeOf : undefined
  for await (const { item, strategy } of itemsOf(batch.work)) {
    const layer = await layerNamed('layer' in item ? item.layer : item.scenario.scope).load()
    const startMs = cpuMs()
    const { scenario, untilMs } =
      'layer' in item ? { scenario: layer.scenarioOf(BigInt(item.seed)), untilMs: undefined } : item
    const counts = startCounting()
    const early = new AbortController()
    const poll = setInterval(() => strategy?.isFruitless?.(cpuMs() - startMs) && early.abort(), 100)
    const result = await layer.run(scenario, { untilMs, onStart, signal: early.signal })
    clearInterval(poll)
    const workerCpuMs = cpuMs()
    const { verdict, strikes, history } = result.run
    const isViolated = verdict.result === 'violated'
    const hasTime = (): boolean => cpuMs() - workerCpuMs < shrinkCpuMsMax
    const group = verdict.violations[0] && (groupOf?.(verdict.violations[0]) ?? 'any')
    const shrinks = batch.shrinks && group !== undefined && !shrunk.has(group)
    const smallest = shrinks ? await shrinkScenario(layer, result, { onStart }, hasTime, groupOf) : result
    if (group) shrunk.add(group)
    // Recording would slow down the search, so a run that gets a report is repeated with recording.
    const isReported = batch.keepsRuns || (isViolated && batch.records)
    const recorded = isReported
      ? await layer.run(smallest.run.scenario, { untilMs, onStart, isRecorded: true })
      : undefined
    const record = recorded?.traceHash === smallest.traceHash ? recorded.run.record : undefined
    // A seed alone does not reproduce a scenario that was targeted, focused or edited.
    const command = 'layer' in item ? smallest.run.command : 'npm run sim -- --scenario run.json'
    const isInconclusive = verdict.result === 'unknown' && !early.signal.aborted
    const run =
      batch.keepsRuns || isViolated || isInconclusive ? { ...smallest.run, record, command } : undefined
    const outcome: SeedResult = {
      ...result,
      layer: scenario.scope,
      seed: scenario.seed,
      result: verdict.result,
      isCutShort: strategy !== undefined && (early.signal.aborted || untilMs !== undefined),
      cpuMs: workerCpuMs - startMs,
      workerCpuMs,
      faults: strikes.length,
      operations: history.operations.length,
      warnings: 'items' in batch.work && 'scenario' in item ? missesText(result.run) : '',
      counters: targetedScenarios.learn(layer, scenario, counts),
      probes: strategy?.learn(layer, scenario, workerCpuMs - startMs) ?? [],
      run,
      description: run ? layer.describe(run.scenario) : [],
    }
    process.stdout.write(`${JSON.stringify(outcome)}\n`)
    if (isViolated && batch.bails) return
  }
}

const line = await new Promise<string>((resolve) => watchParent(() => process.exit(1), resolve))
process.stdin.unref()
await runAll(JSON.parse(line) as SearchBatch) // unsafe: written by `runBatch`
