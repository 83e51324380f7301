/** Runs Kubernetes' `e2e.test` binary, and reads Ginkgo's JSON reports. */
import type { Platform } from '../../lib/platform/platform.ts'
import { ProcessError } from '../../lib/platform/processes.ts'
import type { Result, ConformanceVerdict } from './results.ts'

export interface E2eTest {
  readonly name: string
  /** True if the test needs the cluster to itself. */
  readonly isSerial: boolean
}

export interface E2eBinary {
  readonly platform: Pick<Platform, 'files' | 'processes'>
  readonly path: string
  readonly kubectl: string
  /** For reports and logs. */
  readonly directory: string
  readonly signal: AbortSignal
}

/** The part of Ginkgo's `SpecReport` that is used. */
interface SpecReport {
  readonly ContainerHierarchyTexts: readonly string[] | null
  readonly LeafNodeType: string
  readonly LeafNodeText: string
  readonly State: string
  /** In nanoseconds. */
  readonly RunTime: number
  readonly NumAttempts: number
  readonly IsSerial?: boolean
}

/** Never selected, because they contact hosts on the Internet. None is a conformance test. */
const outsideTests = String.raw`\[Feature:Networking-(IPv4|IPv6|DNS)\]|\[Provider:GCE\]|\[sig-windows\]|Container Runtime blackbox test when running a container with a new image`

const listTimeoutMs = 10 * 60_000
/** Ginkgo ends a suite after an hour. */
const batchTimeoutMs = 70 * 60_000

export async function suiteVersion({ platform, path, signal }: E2eBinary): Promise<string> {
  const args = ['--version']
  return (
    await platform.processes.run({ command: path, args, timeoutMs: listTimeoutMs, signal })
  ).stdout.trim()
}

/** The tests that match. `focus` and `skip` are Go regular expressions. */
export async function listTests(
  binary: E2eBinary,
  { focus, skip }: { readonly focus: readonly string[]; readonly skip: readonly string[] },
): Promise<readonly E2eTest[]> {
  const specs = await invoke(binary, 'list', listTimeoutMs, [
    '--ginkgo.dry-run',
    // Without a kubeconfig or a host, the suite would try the in-cluster configuration.
    '--host=https://127.0.0.1:1',
    ...focus.map((pattern) => `--ginkgo.focus=${pattern}`),
    ...[outsideTests, ...skip].map((pattern) => `--ginkgo.skip=${pattern}`),
  ])
  if (specs === undefined)
    throw new Error(`${binary.path} did not list its tests; see ${logOf(binary, 'list')}`)
  const selected = specs.filter((spec) => spec.State === 'passed')
  const tests = selected.map((spec) => {
    const name = nameOf(spec)
    return [name, { name, isSerial: spec.IsSerial === true || /\[(Serial|Disruptive)\]/.test(name) }] as const
  })
  return [...new Map(tests).values()]
}

/** Returns one result per name. A test that the process did not get to, for whatever reason, has failed. */
export async function runTests(
  binary: E2eBinary,
  {
    id,
    kubeconfig,
    names,
  }: { readonly id: string; readonly kubeconfig: string; readonly names: readonly string[] },
): Promise<readonly Result[]> {
  const specs = await invoke(binary, id, batchTimeoutMs, [
    `--kubeconfig=${kubeconfig}`,
    `--kubectl-path=${binary.kubectl}`,
    ...names.map((name) => `--ginkgo.focus= ${name.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&')}$`),
  ])
  return names.map((test) => {
    // Several specs can have the same name.
    const attempted = (specs ?? []).filter((spec) => spec.NumAttempts > 0 && nameOf(spec) === test)
    const seconds = Math.round(attempted.reduce((sum, spec) => sum + spec.RunTime, 0) / 1e9)
    return { test, verdict: verdictOf(attempted.map((spec) => spec.State)), seconds }
  })
}

export function logOf({ directory }: E2eBinary, id: string): string {
  return `${directory}/${id}.log`
}

function verdictOf(states: readonly string[]): ConformanceVerdict {
  if (states.length === 0 || states.some((state) => state !== 'passed' && state !== 'skipped'))
    return 'failed'
  return states.includes('skipped') ? 'skipped' : 'passed'
}

function nameOf(spec: SpecReport): string {
  return [...(spec.ContainerHierarchyTexts ?? []), spec.LeafNodeText].filter((text) => text !== '').join(' ')
}

/** Returns undefined if the process wrote no report. */
async function invoke(
  binary: E2eBinary,
  id: string,
  timeoutMs: number,
  flags: readonly string[],
): Promise<readonly SpecReport[] | undefined> {
  const { files, processes } = binary.platform
  const report = `${binary.directory}/${id}.json`
  const common = ['--provider=skeleton', '--ginkgo.no-color', '--ginkgo.v', '--ginkgo.silence-skips']
  try {
    await processes.run({
      command: 'sh',
      args: [
        '-c',
        'exec "$@" > "$0" 2>&1',
        logOf(binary, id),
        binary.path,
        ...common,
        `--ginkgo.json-report=${report}`,
        ...flags,
      ],
      timeoutMs,
      allowFailure: true,
      signal: binary.signal,
    })
  } catch (error) {
    binary.signal.throwIfAborted()
    if (!(error instanceof ProcessError)) throw error
    return undefined
  }
  if (!files.exists(report)) return undefined
  const suites: readonly { readonly SpecReports: readonly SpecReport[] }[] = JSON.parse(
    files.readText(report),
  )
  // A report lists every test of the suite, and takes megabytes.
  files.remove(report)
  return suites.flatMap((suite) => suite.SpecReports).filter((spec) => spec.LeafNodeType === 'It')
}
