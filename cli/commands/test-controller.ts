/** `skedia test-controller`: tests a user's controller under faults. See docs/guides/test-controller.md. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { nodesMax } from '../../cluster/definition/cluster-plan.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { type Config, testConfigOf } from '../../harness/controller-test/config.ts'
import { perturbationKinds } from '../../harness/controller-test/perturbation.ts'
import { faultCounts, gapLines } from '../../harness/controller-test/coverage.ts'
import { junitReport } from '../../harness/controller-test/report-junit.ts'
import { controllerReportPage } from '../../harness/controller-test/report-trace.ts'
import { findingText, controllerTestSummary } from '../../harness/controller-test/report-text.ts'
import { search, UntestableError } from '../../harness/controller-test/search.ts'
import type {
  ControllerTestOptions,
  ControllerTestProgress,
  ControllerTestReport,
  Finding,
  Invariant,
  StepFiles,
} from '../exports/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { addVersionFlags } from '../../lib/component/feature-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { eraseLine } from '../output/terminal.ts'
import { fileUrl } from '../output/file-url.ts'
import { saveFile } from '../output/saved-file.ts'
import type { Subcommand } from '../subcommand.ts'
import { withProgram } from '../../cluster/host/messages/hints.ts'

interface Flags
  extends Pick<
    ControllerTestOptions,
    | 'deployment'
    | 'hostNetwork'
    | 'values'
    | 'pods'
    | 'jobs'
    | 'shard'
    | 'manifests'
    | 'serviceAccount'
    | 'kubernetesVersion'
    | 'featureGates'
    | 'nodes'
    | 'disableControllers'
    | 'ignore'
    | 'faults'
    | 'only'
    | 'keepGoing'
  > {
  readonly scenario?: string
  readonly samples?: readonly string[]
  readonly seed?: number
  readonly saveSteps?: string
  readonly stub?: Readonly<Record<number, number>>
  readonly junit?: string
  readonly invariants?: string
  readonly time?: number
  readonly settle?: number
  readonly recovery?: number
  readonly timeout?: number
  readonly report?: boolean
  readonly runs: string
  readonly json?: boolean
}

type Result = Extract<ControllerTestProgress, { type: 'result' }>

const help = `
The scenario's files run in name order, each after the previous one has settled: *.yaml is applied,
*.delete.yaml is deleted, *.wait.yaml is waited for, and a script runs with an administrator's KUBECONFIG.

Exit codes: 0 no findings, 1 findings, 2 inconclusive or nothing was tested.`

export const testControllerSubcommand: Subcommand = {
  define: (command, choose) => {
    addVersionFlags(addFlags(command))
      .usage('(--samples <path> | --scenario <dir>) [options] -- <command...>')
      .argument('<command...>', 'the controller; it gets $KUBECONFIG, and {kubeconfig} expands to that path')
      .addHelpText('after', help)
      .action((program: string[]) => choose((shell) => run(shell, program, command.opts<Flags>())))
  },
}

function addFlags(command: Command): Command {
  const repeated = (value: string, previous: string[] = []): string[] => [...previous, value]
  const list = (value: string, previous: string[] = []): string[] => [...previous, ...value.split(',')]
  return command
    .option(
      '--manifests <path>',
      'file, directory, kustomization or Helm chart to apply first (repeatable)',
      repeated,
    )
    .option('--samples <path>', 'custom resources from which to generate the scenario (repeatable)', repeated)
    .option('--values <file>', 'values for a Helm chart (repeatable)', repeated)
    .option('--seed <number>', 'chooses the changes to the samples (default: 1)', integer(0, 2 ** 32))
    .option('--save-steps <dir>', 'write the generated scenario to a new directory')
    .option('--scenario <dir>', 'directory of steps')
    .option('--deployment <name>', 'the Deployment whose place the command takes')
    .option('--host-network', "let the command use this machine's network")
    .option(
      '--stub <port:local>',
      'serve a port of all pods and Services from a local one (repeatable)',
      parseStub,
    )
    .option('--pods <file>', 'YAML rules that script simulated pods, such as the results of exec')
    .option('--service-account <namespace/name>', 'run as this ServiceAccount instead of an administrator')
    .option('--invariants <file>', 'ES module whose exported functions are checked after every write')
    .option('--ignore <Kind[:path]>', 'leave a kind or field out of comparisons (repeatable)', repeated)
    .option('--faults <names>', `some of ${perturbationKinds.join(',')} (default: all)`, list)
    .addOption(new Option('--only <perturbations>', 'replay a finding').argParser(list).conflicts('faults'))
    .option('--keep-going', 'continue after the first finding')
    .option('--time <duration>', 'time limit for the whole test (default: none)', parseDurationFlag)
    .option(
      '--jobs <count>',
      'runs at a time (default: 1, or 2 to 4 in place of a Deployment)',
      integer(1, 64),
    )
    .option('--shard <index/count>', 'perform one part of the runs, such as 2/4', parseShard)
    .option(
      '--settle <duration>',
      'idle time after which a step has settled (default: 2s)',
      parseDurationFlag,
    )
    .option(
      '--recovery <duration>',
      'idle time allowed for repairing a wrong state (default: 5 × settle)',
      parseDurationFlag,
    )
    .option('--timeout <duration>', 'limit for startup and for each step (default: 60s)', parseDurationFlag)
    .option('--nodes <count>', 'simulated nodes (default: 1)', integer(0, nodesMax))
    .option('--disable-controllers <names>', 'built-in controllers to turn off, such as deployment', list)
    .option('--report', 'write the HTML report even without findings')
    .option('--runs <path>', 'directory for reports', 'runs')
    .option('--junit <file>', 'also write the result as JUnit XML')
    .option('--json', 'print the result as one JSON object')
}

function parseStub(text: string, previous: Flags['stub'] = {}): Flags['stub'] {
  const [, port, local] = /^(\d+):(\d+)$/.exec(text) ?? []
  if (port === undefined) throw new InvalidArgumentError('expected two ports, such as 5432:15432')
  return { ...previous, [Number(port)]: Number(local) }
}

function parseShard(text: string): Flags['shard'] {
  const [, index, count] = /^(\d+)\/(\d+)$/.exec(text) ?? []
  if (index === undefined) throw new InvalidArgumentError('expected an index and a count, such as 2/4')
  return { index: Number(index), count: Number(count) }
}

async function run(shell: Shell, program: readonly string[], flags: Flags): Promise<number> {
  const platform = createNodePlatform({ component: 'test-controller', logLevel: 'silent' })
  const startMs = platform.clock.monotonicMs()
  const config = await readConfig(shell, platform, program, flags)
  const name = `controller-${formatTime(platform.clock.wallMs()).replace(/[-:]/g, '')}-${platform.processes.pid}`
  const directory = `${flags.runs}/${name}`
  const save = (path: string, text: string): string | undefined => saveFile(shell, platform, path, text)
  const saveSteps = (path: string, steps: StepFiles): void => {
    for (const [file, text] of Object.entries(steps)) save(`${path}/${file}`, text)
  }
  const replays = new Map<Finding, string>()
  const replay = (finding: Finding): string => replays.get(finding) ?? ''
  // A replay of saved steps needs the flags that --samples implied.
  const implied = config.project && !flags.deployment ? ['--deployment', config.project.workload.name] : []
  const onResult = ({ text, finding, steps, settleMs }: Result): string => {
    if (settleMs) implied.push('--settle', `${settleMs / 1000}s`)
    if (steps && flags.saveSteps !== undefined) saveSteps(flags.saveSteps, steps)
    if (finding === undefined) return `   ${text}\n`
    const scenario = `${directory}/steps-${replays.size + 1}`
    if (finding.steps) saveSteps(scenario, finding.steps)
    const extra = finding.steps ? ['--scenario', scenario, ...implied] : []
    replays.set(finding, replayCommand(shell.args, program, finding, extra))
    return `\n${findingText(finding)}   replay  ${withProgram(replay(finding), shell.program)}\n\n`
  }
  const saveReports = (report: ControllerTestReport): string | undefined => {
    if (flags.junit !== undefined) save(flags.junit, junitReport(report, replay))
    if (!flags.report && report.result === 'held') return undefined
    return save(
      `${directory}/report.html`,
      controllerReportPage(config.project?.workload.name ?? program.join(' '), report, replay),
    )
  }
  const timeMs = config.timeMs && config.timeMs - (platform.clock.monotonicMs() - startMs)
  const report = await runWithProgress(shell, platform, { ...config, timeMs }, (result) => {
    const text = onResult(result)
    if (!flags.json) shell.stdout.write(text)
    else if (result.text.startsWith('! ')) shell.stderr.write(text)
  }).catch((cause: unknown) => {
    throw cannotTest(
      'E_CONTROLLER',
      cause,
      cause instanceof UntestableError ? saveReports(cause.report) : undefined,
    )
  })
  const path = saveReports(report)
  if (flags.json) {
    const findings = report.findings.map((one) => ({ ...one, trace: undefined, replay: replay(one) }))
    const fields = {
      ...report,
      findings,
      referenceTrace: undefined,
      inconclusiveTrace: undefined,
      report: path ?? null,
    }
    shell.stdout.write(`${JSON.stringify({ v: 1, type: 'test-controller', ...fields })}\n`)
  } else {
    shell.stdout.write(closingText(report, path))
  }
  return { held: exitCodes.ok, violated: exitCodes.failed, unknown: exitCodes.unknown }[report.result]
}

function closingText(report: ControllerTestReport, path: string | undefined): string {
  const lines = [
    ...gapLines(report).map((gap) => ` · ${gap}`),
    ...report.notes.map((note) => ` ! ${note}`),
    ...report.doubts.map((reason) => ` ? ${reason}`),
    ` ${{ held: '✓', violated: '✗', unknown: '?' }[report.result]} ${controllerTestSummary(report)}`,
    ...(report.perturbations.planned === 0 ? [] : [`   faults  ${faultCounts(report)}`]),
    ...(path === undefined ? [] : [`   report  ${fileUrl(path)}`]),
  ]
  return `\n${lines.join('\n')}\n`
}

async function readConfig(
  shell: Shell,
  { files }: Platform,
  controller: readonly string[],
  flags: Flags,
): Promise<Config> {
  const { time, settle, recovery, timeout, stub, saveSteps, ...rest } = flags
  const { report: _report, runs: _runs, json: _json, junit: _junit, ...options } = rest
  try {
    if (flags.samples === undefined && flags.scenario === undefined)
      throw new Error('expected --samples or --scenario')
    if (saveSteps !== undefined && flags.samples === undefined)
      throw new Error('--save-steps needs --samples')
    if (saveSteps !== undefined && files.exists(absolute(shell, saveSteps)))
      throw new Error(`${saveSteps} exists; give --save-steps a new directory`)
    const invariants =
      flags.invariants === undefined ? {} : await loadInvariants(absolute(shell, flags.invariants))
    const durations = { timeMs: time, settleMs: settle, recoveryMs: recovery, timeoutMs: timeout }
    return await testConfigOf({ ...options, ...durations, controller, invariants, stubs: stub })
  } catch (cause) {
    throw cannotTest('E_USAGE', cause)
  }
}

async function loadInvariants(path: string): Promise<Record<string, Invariant>> {
  const exported: Record<string, Invariant> = await import(fileUrl(path))
  const functions = Object.entries(exported).filter(([, value]) => typeof value === 'function')
  if (functions.length === 0) throw new Error(`${path} exports no function`)
  return Object.fromEntries(functions)
}

/** Runs the test, and shows which run is in progress. */
async function runWithProgress(
  shell: Shell,
  { clock }: Platform,
  config: Config,
  onResult: (result: Result) => void,
): Promise<ControllerTestReport> {
  const { stderr } = shell
  const interrupt = new AbortController()
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'EPIPE'] as const
  const removers = signals.map((signal) => shell.onSignal(signal, () => interrupt.abort()))
  const startMs = clock.monotonicMs()
  const erase = stderr.isTty ? eraseLine() : ''
  const onProgress = (progress: ControllerTestProgress): void => {
    const line = `   [${Math.round((clock.monotonicMs() - startMs) / 1000)} s] ${progress.text}`
    stderr.write(erase)
    if (progress.type === 'run')
      stderr.write(stderr.isTty ? line.slice(0, stderr.columns() - 1) : `${line}\n`)
    else onResult(progress)
  }
  try {
    return await search({ ...config, onProgress, signal: interrupt.signal }, clock)
  } finally {
    stderr.write(erase)
    for (const remove of removers) remove()
  }
}

function cannotTest(code: 'E_USAGE' | 'E_CONTROLLER', cause: unknown, reportPath?: string): CliError {
  const report = reportPath === undefined ? '' : `\n    its requests and output are in ${fileUrl(reportPath)}`
  const fixes = [{ command: 'skedia test-controller --help' }]
  return new CliError({
    code,
    message: 'cannot test the controller',
    found: messageOf(cause) + report,
    fixes,
    cause,
  })
}

/** The same command line, with `--only` and `extra` in place of the flags that select runs and outputs. */
function replayCommand(
  args: readonly string[],
  program: readonly string[],
  { perturbations }: Finding,
  extra: readonly string[],
): string {
  const withValue = 'only|faults|time|shard|junit|samples|seed|save-steps'
  const dropped = new RegExp(`^--(${withValue}|keep-going|json|)(=|$)`)
  const flags = args
    .slice(0, args.includes('--') ? args.indexOf('--') : undefined)
    .filter(
      (arg, index) => !dropped.test(arg) && !new RegExp(`^--(${withValue})$`).test(args[index - 1] ?? ''),
    )
  const only = perturbations.length === 0 ? [] : ['--only', perturbations.join()]
  const rest = args.includes('--') ? ['--', ...program] : []
  return ['skedia', ...[...flags, ...extra].map(quoted), ...only, ...rest.map(quoted)].join(' ')
}
