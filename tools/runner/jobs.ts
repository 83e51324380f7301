/** The jobs of `npm test`, `npm run test:full`, `npm run check` and `npm run nightly`. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { type SimLayerEntry, simLayers } from '../../harness/sim/layers/catalog.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { hasProgram, missingPrograms } from '../../lib/platform/host/programs.ts'
import { moduleNames, sourcePaths } from '../sources.ts'
import { isAffected } from './imports.ts'
import type { PoolJob } from './pool.ts'
import { readTap } from './tap-output.ts'
import { noTests, type JobVerdict } from './verdict.ts'

export interface RunnerJob extends PoolJob {
  /** The name that `--only` selects. A step can have many jobs. */
  readonly step: string
  readonly name: string
  /** Arguments for `node`. */
  readonly args: readonly string[]
  /** A command that runs `node` and its arguments. */
  readonly wrapper?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  readonly timeoutSeconds: number
  /** Parses the output. Without it, only the exit code counts. */
  readonly read?: (output: string) => JobVerdict
  /** Set if this machine cannot run the job. */
  readonly skipReason?: string | undefined
}

/** These mostly wait for timers, so they reserve no core. */
const idleTests = new Set([
  'harness/controller-test/waiting.slow.test.ts',
  'lib/platform/node/network/living-peers.kernel.test.ts',
  'lib/platform/node/network/silent-peers.kernel.test.ts',
])
/** It only runs simulations, one after another. */
const corpusTest = 'test/corpus/corpus.slow.test.ts'
/** One seed of these layers takes as long as a slow test. */
const slowLayers = new Set(['progress', 'operations', 'life'])
/** Tests of real processes share ports and addresses, so they run one at a time, beside other jobs. */
const machineLane = { cores: 1, lane: 'machine', timeoutSeconds: 900 }
/** These measure what a cluster does with its share of the CPU, so nothing may run beside them. */
const exclusiveTests = /\/(overload|starved)\.nightly\./
/**
 * These expect the verdict of a rollout, which is inconclusive on a starved machine. Another cluster or a
 * browser can starve it. Simulations add at most one busy thread for each other core, so they may run too.
 */
const quietTests = /^harness\/real\/rollout\/(installation|web-cases)\.|\/rollout\.kernel\./
/** These start no cluster, and use no fixed port or address. */
const portlessTests =
  /^(lib\/platform\/node\/network|kubelet\/(images|runtime\/oci)|test\/(containerd|power-cuts|upstream\/node))\//
/** These install npm packages, so they need the host's network. */
const onlineTests = /\/(latency|package|profile)\.e2e\.|\/acceptance\/|\.nightly\./
/** Only tests that install packages need the machine's extra CAs, which Node must parse. */
const offlineEnv = { NODE_EXTRA_CA_CERTS: '' }
/** In a network namespace of its own, a test can run beside one of the machine lane. */
const namespaceLane = {
  lane: 'namespace',
  wrapper: ['unshare', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'],
}

/** `npm test`, which needs only Node. `times` multiplies the number of seeds and property test runs. */
export function quickJobs(times: number): readonly RunnerJob[] {
  return [
    ...testFiles('smoke', machineLane).map((job) => ({ ...job, step: 'e2e' })),
    ...quickSimulations(times),
    ...unitTests(times).filter(({ step }) => step === 'unit'),
  ]
}

/** What `npm run test:full` adds. */
export function remainingJobs(times: number): readonly RunnerJob[] {
  const slow = unitTests(times).filter(({ step }) => step === 'slow')
  return quietFirst([...staticChecks(), ...realTests(), ...slow, ...remainingSimulations(times)])
}

/** Exclusive and quiet tests come first, so that they need not wait for a long job to end. */
function quietFirst(jobs: readonly RunnerJob[]): readonly RunnerJob[] {
  const exclusive = jobs.filter(({ name }) => exclusiveTests.test(name))
  const quiet = jobs.filter(({ name }) => quietTests.test(name))
  return [
    ...exclusive.map((job) => ({ ...job, cores: Number.POSITIVE_INFINITY })),
    ...quiet.map((job) => ({ ...job, needsQuiet: true })),
    ...jobs.filter((job) => !exclusive.includes(job) && !quiet.includes(job)),
  ]
}

function realTests(): readonly RunnerJob[] {
  const missing = missingForKernelTests()
  const skipReason = missing.length === 0 ? undefined : `needs ${missing.join(', ')}`
  return [...testFiles('kernel', { ...machineLane, skipReason }), ...testFiles('e2e', machineLane)].map(
    (job) => {
      if (portlessTests.test(job.name))
        return { ...job, lane: 'portless', cores: idleTests.has(job.name) ? 0 : 1 }
      const canMove = job.step === 'e2e' && skipReason === undefined && !onlineTests.test(job.name)
      return canMove ? { ...job, ...namespaceLane } : job
    },
  )
}

/** Static checks, and the unit tests of `npm test` that depend on a file with unpushed changes. */
export function checkJobs(times: number): readonly RunnerJob[] {
  const changed = changedPaths()
  return [
    ...staticChecks(),
    ...unitTests(times).filter(({ step, name }) => step === 'unit' && isAffected(name, changed)),
  ]
}

function changedPaths(): readonly string[] {
  const git = (...args: string[]): string => spawnSync('git', args, { encoding: 'utf8' }).stdout ?? ''
  const base = git('merge-base', 'HEAD', 'origin/HEAD').trim() || 'HEAD'
  return (git('diff', '--name-only', base) + git('ls-files', '--others', '--exclude-standard')).split('\n')
}

/** These share no ports or addresses with other tests. */
const independentTests =
  /^(cluster\/library|harness\/(checkers|controller-test|playground|report|sim)|test\/(containerd|planted|power-cuts|tlc))\//
/** These take about half an hour each. They start early, so that no core is idle at the end. */
const longTests = /\/(controller-test|planted|progress\/matrix)\.nightly\./

/** The machine lane takes longest, and other jobs fill the remaining cores. */
export function nightlyJobs(times: number): readonly RunnerJob[] {
  const files = testFiles('nightly', { cores: 1, timeoutSeconds: 7200 })
  const independent = files.filter(({ name }) => independentTests.test(name))
  const onThisMachine = files.filter((job) => !independent.includes(job))
  const longerAtNight = [...realTests(), ...unitTests(times)].filter(({ name, step }) => {
    const source = readFileSync(name, 'utf8')
    const isPropertyTest = ['unit', 'slow'].includes(step) && /\bruns\(/.test(source)
    return isPropertyTest || /^import \{[^}]*\bnightly\b/m.test(source)
  })
  return quietFirst([
    ...onThisMachine.map((job) => ({ ...job, lane: 'machine' })),
    ...independent.filter(({ name }) => longTests.test(name)),
    ...independent.filter(({ name }) => !longTests.test(name)),
    ...longerAtNight,
  ])
}

function staticChecks(): readonly RunnerJob[] {
  const check = (step: string, ...args: readonly string[]): RunnerJob => {
    return { step, name: step, args, cores: 1, timeoutSeconds: 400 }
  }
  return [
    check('format', 'node_modules/.bin/biome', 'format', '.'),
    check('lint', 'node_modules/.bin/oxlint', '--type-aware'),
    check('types', 'node_modules/typescript7/bin/tsc', '-p', '.', '--noEmit'),
    {
      ...check('types', 'node_modules/typescript7/bin/tsc', '-p', 'cluster/dashboard/browser'),
      name: 'browser-types',
    },
    { ...check('dependencies', 'node_modules/.bin/depcruise', ...moduleNames()), read: readModuleCount },
    check('unused', 'node_modules/.bin/knip', '--no-progress'),
    check('tidy', 'dist/tools/tidy.js'),
    check('idioms', 'dist/tools/check-idioms.js'),
  ]
}

function readModuleCount(output: string): JobVerdict {
  const modules = Number(/(\d+) modules/.exec(output)?.[1] ?? 0)
  return { ...noTests, failure: modules < 50 ? `only ${modules} modules were checked` : undefined }
}

function unitTests(times: number): readonly RunnerJob[] {
  const limits = { cores: 1, timeoutSeconds: 300 * times }
  const slow = testFiles('slow', limits).map((job) => ({
    ...job,
    cores: idleTests.has(job.name) ? 0 : 1,
    isSingleThreaded: job.name === corpusTest,
  }))
  return [...testFiles('unit', limits), ...slow]
}

/** How many of a layer's seeds `npm test` runs. Layers with few test seeds have expensive ones. */
function quickSeedsOf({ name, testSeeds }: SimLayerEntry): number {
  if (slowLayers.has(name)) return 0
  return testSeeds < 30 ? 1 : 5
}

/** Layers share a process, because a first seed costs several times as much as a later one. */
function quickSimulations(times: number): readonly RunnerJob[] {
  return [...new Set(simLayers.map(quickSeedsOf))]
    .filter((count) => count > 0)
    .map((count) => {
      // The last seed is repeated in a second process, so the cheapest layer comes last.
      const names = simLayers
        .filter((layer) => quickSeedsOf(layer) === count)
        .map(({ name }) => name)
        .reverse()
        .join()
      return simulation(`sim-${names}`, 600 * times, '--layer', names, '--seeds', String(count * times))
    })
}

/**
 * Each layer has a job with at least one seed, which checks that the layer is deterministic. The cheapest
 * layers come last, so that no core idles at the end.
 */
function remainingSimulations(times: number): readonly RunnerJob[] {
  return simLayers.toReversed().map((layer) => {
    const last = layer.testSeeds * times
    const first = Math.min(quickSeedsOf(layer) * times + 1, last)
    const flags = ['--layer', layer.name, '--base', String(first), '--seeds', String(last - first + 1)]
    return { ...simulation(`sim-${layer.name}`, 600 * times, ...flags), step: 'slow' }
  })
}

function simulation(name: string, timeoutSeconds: number, ...flags: readonly string[]): RunnerJob {
  const read = (output: string): JobVerdict => {
    const [passed = 0, seeds = 0] = /(\d+) of (\d+) seeds held/.exec(output)?.slice(1).map(Number) ?? []
    const failure = passed > 0 ? undefined : 'no seed passed'
    return { passed, failed: seeds - passed, skipped: [], failure }
  }
  return {
    step: 'sim',
    name,
    args: ['dist/harness/sim/main.js', '--jobs', '1', ...flags],
    cores: 1,
    isSingleThreaded: true,
    timeoutSeconds,
    read,
  }
}

/** One job per test file. The kind is part of the file name and defaults to `unit`. */
function testFiles(
  kind: 'unit' | 'slow' | 'smoke' | 'kernel' | 'e2e' | 'nightly',
  limits: Pick<RunnerJob, 'cores' | 'lane' | 'timeoutSeconds' | 'skipReason'>,
): readonly RunnerJob[] {
  const kindOf = (path: string): string =>
    /\.(slow|smoke|kernel|e2e|nightly)\.test\.ts$/.exec(path)?.[1] ?? 'unit'
  const paths = sourcePaths().filter((path) => path.endsWith('.test.ts') && kindOf(path) === kind)
  if (paths.length === 0) throw new Error(`no ${kind} test was found: run this from the project's root`)
  return paths.map((path) => {
    const env = onlineTests.test(path) ? {} : offlineEnv
    return { step: kind, name: path, args: [`dist/${path.slice(0, -3)}.js`], env, read: readTap, ...limits }
  })
}

/** The prerequisites for real containers that this machine lacks. */
function missingForKernelTests(): readonly string[] {
  const files = createNodeFiles()
  const forTests = ['containerd', 'docker-registry', 'iptables', 'busybox', 'conntrack', 'bash']
  const missing = [
    ...missingPrograms(files, process.env, 'kubelet', 'cluster').map(({ name }) => name),
    ...forTests.filter((name) => !hasProgram(files, process.env, name)),
  ]
  if (process.getuid?.() !== 0) return ['root', ...missing]
  if (missing.length === 0 && spawnSync('unshare', ['--net', 'true']).status !== 0)
    return ['network namespaces']
  return missing
}
