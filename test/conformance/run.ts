/** One run: selects the tests, creates the clusters, and records each result as it arrives. */
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { E2eCluster } from '../e2e/cluster.ts'
import { type E2eBinary, listTests, logOf, runTests, suiteVersion } from './e2e-test.ts'
import { mirroredRegistry, startLayoutRegistry } from './layout-registry.ts'
import { formatResults, type Result, readPublished, describeResults } from './results.ts'
import { type TestBatch, planSchedule, runTestSchedule } from './schedule.ts'

/** Paths are absolute. */
export interface ConformanceOptions {
  readonly e2eTest: string
  readonly images: readonly string[]
  readonly hasStandIns: boolean
  /** Undefined for the default of `skedia up`. */
  readonly kubernetesVersion?: string | undefined
  readonly kubectl: string
  readonly focus: readonly string[]
  readonly skip: readonly string[]
  readonly processes: number
  readonly clusters: number
  readonly rerunsFailures: boolean
  readonly directory: string
  readonly commit: string
}

export interface RunContext {
  readonly platform: Platform
  readonly signal: AbortSignal
  readonly print: (line: string) => void
}

const commandTimeoutMs = 15 * 60_000

/** @throws Error if no test matches, a cluster does not start, or the run is interrupted */
export async function runConformance(
  options: ConformanceOptions,
  context: RunContext,
): Promise<readonly Result[]> {
  const { platform, signal, print } = context
  const { files } = platform
  const directory = `${options.directory}/logs`
  files.makeDirectory(directory)
  const binary: E2eBinary = { platform, path: options.e2eTest, kubectl: options.kubectl, directory, signal }
  const tests = await listTests(binary, options)
  if (tests.length === 0) throw new Error('no test matches --focus and --skip')
  const head = {
    commit: options.commit,
    suite: await suiteVersion(binary),
    images: options.hasStandIns ? 'stand-ins' : 'upstream',
    selected: tests.length,
  } as const
  const path = `${options.directory}/results.tsv`
  print(`running ${tests.length} tests of ${head.suite} at ${head.commit}; results are in ${path}`)

  const results = new Map<string, Result>()
  let batchCount = 0
  const runBatch = async (cluster: string, names: TestBatch): Promise<void> => {
    batchCount += 1
    const id = `batch-${batchCount}`
    for (const result of await runTests(binary, { id, kubeconfig: `${cluster}/kubeconfig`, names })) {
      const { test, seconds } = result
      // In a rerun of a failed test, any result other than a pass counts as a failure.
      const rerunVerdict = result.verdict === 'passed' ? 'passed-alone' : 'failed'
      const verdict = results.has(test) ? rerunVerdict : result.verdict
      results.set(test, { test, verdict, seconds })
      const log = verdict === 'failed' ? `\n    see ${logOf(binary, id)}` : ''
      print(`${results.size}/${tests.length} ${verdict} (${seconds} s) ${test}${log}`)
    }
    files.write(path, formatResults({ ...head, results: [...results.values()] }))
  }
  const earlier = readPublished(files).flatMap((list) => list.results)
  await withClusters(options, context, async (clusters) => {
    const capacity = { clusters, processes: options.processes }
    await runTestSchedule(planSchedule(tests, earlier), capacity, runBatch)
    if (!options.rerunsFailures) return
    const failed = [...results.values()].filter(({ verdict }) => verdict === 'failed')
    await runTestSchedule({ parallel: [], serial: failed.map(({ test }) => [test]) }, capacity, runBatch)
  })
  print(describeResults([...results.values()]))
  return [...results.values()]
}

/** Calls `use` with the directories of new clusters. Afterwards it saves their logs and deletes them. */
async function withClusters(
  options: ConformanceOptions,
  { platform: { files, processes, crypto }, signal, print }: RunContext,
  use: (clusters: readonly string[]) => Promise<void>,
): Promise<void> {
  using registry = await startLayoutRegistry(options.images)
  const settings = [
    ...['--nodes', '2', '--runtime', 'runc', '--timeout', '300'],
    ...['--registry-mirror', `${mirroredRegistry}=${registry.url}`],
    ...(options.kubernetesVersion ? ['--kubernetes-version', options.kubernetesVersion] : []),
  ]
  const clusters: E2eCluster[] = []
  const remove = async (cluster: E2eCluster, index: number): Promise<void> => {
    const args = ['-r', `${cluster.dir}/logs`, `${options.directory}/logs/cluster-${index + 1}`]
    if (files.exists(`${cluster.dir}/logs`))
      await processes.run({ command: 'cp', args, timeoutMs: commandTimeoutMs })
    await cluster.purge()
  }
  try {
    while (clusters.length < options.clusters) {
      signal.throwIfAborted()
      // Every run has the same process id, in its own namespace.
      const cluster = new E2eCluster(
        `conformance-${toHex(crypto.randomBytes(3))}`,
        undefined,
        commandTimeoutMs,
      )
      clusters.push(cluster)
      await cluster.up(...settings)
      for (const path of options.images) await cluster.mustSkedia('image', 'load', path)
      print(`cluster ${clusters.length} is ready: ${cluster.kubeconfig}`)
    }
    await use(clusters.map(({ dir }) => dir))
  } finally {
    await Promise.all(clusters.map(remove))
  }
}
