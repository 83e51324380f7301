/** `skedia test-controller`: tests a user's controller under faults. See docs/test-controller.md. */
import { type Command, Option } from 'commander'
import { CliError, exitCodes } from '../../cluster/messages/cli-error.ts'
import { nodesMax } from '../../cluster/definition/cluster-plan.ts'
import { quoted } from '../../cluster/messages/hints.ts'
import { absolute } from '../../cluster/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { type Config, configOf } from '../../library/controller-test/config.ts'
import { perturbationKinds } from '../../library/controller-test/perturbation.ts'
import { reportPage } from '../../library/controller-test/report-page.ts'
import { findingText, summaryOf } from '../../library/controller-test/report-text.ts'
import { Search } from '../../library/controller-test/search.ts'
import type {
  ControllerTestOptions,
  ControllerTestProgress,
  ControllerTestReport,
  Finding,
  Invariant,
} from '../../library/index.ts'
import { messageOf } from '../../platform/assert.ts'
import { formatTime } from '../../platform/clock.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import type { Platform } from '../../platform/platform.ts'
import { parseDurationFlag } from '../components/component-flags.ts'
import { addVersionFlags } from '../components/feature-flags.ts'
import { integer } from '../integer-flag.ts'
import { eraseLine } from '../output/terminal.ts'
import type { Subcommand } from '../subcommand.ts'

interface Flags
  extends Pick<
    ControllerTestOptions,
    | 'scenario'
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
  readonly invariants?: string
  readonly time?: number
  readonly settle?: number
  readonly recovery?: number
  readonly timeout?: number
  readonly report?: boolean
  readonly runs: string
  readonly json?: boolean
}

const help = `
The scenario's files run in name order, each after the previous one has settled: *.yaml is applied,
*.delete.yaml is deleted, and a script runs with an administrator's KUBECONFIG.

Exit codes: 0 no findings, 1 findings, 2 inconclusive or nothing was tested.`

export const testController: Subcommand = {
  define: (command, choose) => {
    addVersionFlags(addFlags(command))
      .usage('--scenario <dir> [options] -- <command...>')
      .argument('<command...>', 'the controller; it gets $KUBECONFIG, and {kubeconfig} expands to that path')
      .addHelpText('after', help)
      .action((program: string[]) => choose((shell) => run(shell, program, command.opts<Flags>())))
  },
}

function addFlags(command: Command): Command {
  const repeated = (value: string, previous: string[] = []): string[] => [...previous, value]
  const list = (value: string, previous: string[] = []): string[] => [...previous, ...value.split(',')]
  return command
    .requiredOption('--scenario <dir>', 'directory of steps')
    .option(
      '--manifests <path>',
      'file or directory to apply first, such as CRDs and RBAC (repeatable)',
      repeated,
    )
    .option('--service-account <namespace/name>', 'run as this ServiceAccount instead of an administrator')
    .option('--invariants <file>', 'ES module whose exported functions are checked after every write')
    .option('--ignore <Kind[:path]>', 'leave a kind or field out of comparisons (repeatable)', repeated)
    .option('--faults <names>', `some of ${perturbationKinds.join(',')} (default: all)`, list)
    .addOption(new Option('--only <perturbations>', 'replay a finding').argParser(list).conflicts('faults'))
    .option('--keep-going', 'continue after the first finding')
    .option('--time <duration>', 'time budget for perturbed runs (default: no limit)', parseDurationFlag)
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
    .option('--json', 'print the result as one JSON object')
}

async function run(shell: Shell, program: readonly string[], flags: Flags): Promise<number> {
  const platform = createNodePlatform({ component: 'test-controller', logLevel: 'silent' })
  const config = await readConfig(shell, program, flags)
  const report = await search(shell, platform, config, flags)
  const replay = (finding: Finding): string => replayCommand(shell.args, program, finding)
  const isKept = flags.report || report.result !== 'held'
  const path = isKept ? writeReport(shell, platform, flags.runs, reportPage(report, replay)) : undefined
  if (flags.json) {
    const findings = report.findings.map((one) => ({ ...one, trace: undefined, replay: replay(one) }))
    const fields = { ...report, findings, referenceTrace: undefined, report: path ?? null }
    shell.stdout.write(`${JSON.stringify({ v: 1, type: 'test-controller', ...fields })}\n`)
  } else {
    const lines = [
      '',
      ...report.findings.map((finding) => `${findingText(finding)}   replay  ${replay(finding)}\n`),
      ...report.notes.map((note) => ` ! ${note}`),
      ...report.doubts.map((doubt) => ` ? ${doubt}`),
      ` ${{ held: '✓', violated: '✗', unknown: '?' }[report.result]} ${summaryOf(report)}`,
      ...(path === undefined ? [] : [`   report  ${fileUrl(path)}`]),
    ]
    shell.stdout.write(`${lines.join('\n')}\n`)
  }
  return { held: exitCodes.ok, violated: exitCodes.failed, unknown: exitCodes.unknown }[report.result]
}

async function readConfig(shell: Shell, controller: readonly string[], flags: Flags): Promise<Config> {
  const { time, settle, recovery, timeout, report: _report, runs: _runs, json: _json, ...options } = flags
  try {
    const invariants =
      flags.invariants === undefined ? {} : await loadInvariants(absolute(shell, flags.invariants))
    const durations = { timeMs: time, settleMs: settle, recoveryMs: recovery, timeoutMs: timeout }
    return await configOf({ ...options, ...durations, controller, invariants })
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

async function search(
  shell: Shell,
  { clock }: Platform,
  config: Config,
  flags: Flags,
): Promise<ControllerTestReport> {
  const { stdout, stderr } = shell
  const interrupt = new AbortController()
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'EPIPE'] as const
  const removers = signals.map((signal) => shell.onSignal(signal, () => interrupt.abort()))
  const startMs = clock.monotonicMs()
  const erase = stderr.isTty ? eraseLine() : ''
  const onProgress = ({ type, text }: ControllerTestProgress): void => {
    const line = `   [${Math.round((clock.monotonicMs() - startMs) / 1000)} s] ${text}`
    stderr.write(erase)
    if (type === 'run') stderr.write(stderr.isTty ? line.slice(0, stderr.columns() - 1) : `${line}\n`)
    else if (!flags.json) stdout.write(`   ${text}\n`)
  }
  try {
    return await new Search({ ...config, onProgress, signal: interrupt.signal }).run(clock)
  } catch (cause) {
    throw cannotTest('E_CONTROLLER', cause)
  } finally {
    stderr.write(erase)
    for (const remove of removers) remove()
  }
}

function cannotTest(code: 'E_USAGE' | 'E_CONTROLLER', cause: unknown): CliError {
  const fixes = [{ command: 'skedia test-controller --help' }]
  return new CliError({ code, message: 'cannot test the controller', found: messageOf(cause), fixes, cause })
}

/** The same command line, with `--only` in place of the flags that select perturbations. */
function replayCommand(
  args: readonly string[],
  program: readonly string[],
  { perturbations }: Finding,
): string {
  const dropped = /^--(only|faults|time|keep-going|json|)(=|$)/
  const flags = args
    .slice(0, args.includes('--') ? args.indexOf('--') : undefined)
    .filter((arg, index) => !dropped.test(arg) && !/^--(only|faults|time)$/.test(args[index - 1] ?? ''))
  const only = perturbations.length === 0 ? [] : ['--only', perturbations.join()]
  const rest = args.includes('--') ? ['--', ...program] : []
  return ['skedia', ...flags.map(quoted), ...only, ...rest.map(quoted)].join(' ')
}

/** A report that cannot be written does not change the verdict. */
function writeReport(
  shell: Shell,
  { files, clock, processes }: Platform,
  runs: string,
  page: string,
): string | undefined {
  const name = `controller-${formatTime(clock.wallMs()).replace(/[-:]/g, '')}-${processes.pid}`
  const directory = `${absolute(shell, runs)}/${name}`
  try {
    files.makeDirectory(directory)
    files.write(`${directory}/report.html`, page)
    return `${directory}/report.html`
  } catch (error) {
    shell.stderr.write(` ! the report was not written: ${messageOf(error)}\n`)
    return undefined
  }
}

function fileUrl(path: string): string {
  return `file://${path.split('/').map(encodeURIComponent).join('/')}`
}
