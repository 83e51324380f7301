/**
 * `skedia test-app`: tests a chart or manifests under rollouts and faults. See docs/reference/test-app.md.
 */
import type { Command } from 'commander'
import { findObstacles } from '../../cluster/host/prerequisites.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { absolute, findCluster, type FoundCluster } from '../../cluster/state/directory/location.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import type { Run } from '../../harness/checkers/run.ts'
import { writeRun } from '../../harness/report/run-directory.ts'
import { verdictText } from '../../harness/report/run-text.ts'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { findStaticBusybox, hasProgram } from '../../lib/platform/host/programs.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { ConfigError } from '../config/config-values.ts'
import { fileUrl } from '../output/file-url.ts'
import { saveFile } from '../output/saved-file.ts'
import type { Subcommand } from '../subcommand.ts'
import { needsDisks, runTestFile } from '../test-app/file-run.ts'
import { readTestFile, type TestFile } from '../test-app/test-file.ts'
import { junitOfError, junitOfRun, resultObject } from '../test-app/test-result.ts'
import type { ClusterFlags } from './cluster-flags.ts'

interface TestAppFlags extends ClusterFlags {
  readonly runs: string
  readonly report?: boolean
  readonly junit?: string
  readonly json?: boolean
}

const help = `
The smallest file:

  install: {chart: ./web}
  client: {http: 'http://web:8080'}

Exit codes: 0 held, 1 violated, 2 inconclusive or nothing was tested, 64 a mistake in the file.`

export const testApp: Subcommand = {
  define: (command: Command, choose) => {
    command
      .argument('<file>', 'what to install, its clients, and the steps; see docs/reference/test-app.md')
      .option('--name <name>', 'use the running cluster of this name instead of a new one')
      .option('--dir <path>', 'use the running cluster in this directory')
      .option('--report', 'write the HTML report even if the test holds')
      .option('--runs <path>', 'directory for reports', 'runs')
      .option('--junit <file>', 'also write the result as JUnit XML')
      .option('--json', 'print the result as one JSON object')
      .addHelpText('after', help)
      .action((path: string) => choose((shell) => runCommand(shell, path, command.opts<TestAppFlags>())))
  },
}

async function runCommand(shell: Shell, path: string, flags: TestAppFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'test-app', logLevel: 'silent' })
  const saveJunit = (text: string): unknown =>
    flags.junit !== undefined && saveFile(shell, platform, flags.junit, text)
  const run = await prepareAndRun(shell, platform, path, flags).catch((error: unknown) => {
    saveJunit(
      junitOfError(
        path,
        error instanceof CliError ? `${error.message}: ${error.found ?? error.code}` : messageOf(error),
      ),
    )
    throw error
  })
  const directory = run.directory ?? (flags.report ? keep(shell, platform, run, flags) : undefined)
  const reportPath = directory && `${directory}/report.html`
  saveJunit(junitOfRun(path, run))
  if (flags.json) {
    shell.stdout.write(`${JSON.stringify(resultObject(run, reportPath))}\n`)
  } else {
    shell.stdout.write(`\n${verdictText({ ...run, directory: undefined })}`)
    if (reportPath) shell.stdout.write(`   report  ${fileUrl(reportPath)}\n`)
  }
  return { held: exitCodes.ok, violated: exitCodes.failed, unknown: exitCodes.unknown }[run.verdict.result]
}

async function prepareAndRun(
  shell: Shell,
  platform: Platform,
  path: string,
  flags: TestAppFlags,
): Promise<Run> {
  const file = readFile(shell, platform, path)
  const running = (flags.name ?? flags.dir) === undefined ? undefined : findRunning(shell, platform, flags)
  await requireHost(shell, platform, file, running)
  const interrupt = new AbortController()
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'EPIPE'] as const
  const removers = signals.map((signal) => shell.onSignal(signal, () => interrupt.abort()))
  const startMs = platform.clock.monotonicMs()
  const onProgress = (text: string): void => {
    const seconds = Math.round((platform.clock.monotonicMs() - startMs) / 1000)
    shell.stderr.write(`${`[${seconds} s]`.padStart(10)} ${text}\n`)
  }
  try {
    const options = {
      title: path,
      runsDir: absolute(shell, flags.runs),
      running,
      signal: interrupt.signal,
      onProgress,
    }
    return await runTestFile(file, options)
  } catch (cause) {
    const isInterrupted = interrupt.signal.aborted
    throw new CliError({
      code: 'E_APPLICATION',
      message: `cannot test ${path}`,
      found: isInterrupted ? 'it was interrupted' : messageOf(cause),
      ...(isInterrupted && { exitCode: exitCodes.interrupted }),
      cause,
    })
  } finally {
    for (const remove of removers) remove()
  }
}

function readFile(shell: Shell, { files }: Platform, path: string): TestFile {
  try {
    return readTestFile(files, absolute(shell, path))
  } catch (cause) {
    if (!(cause instanceof ConfigError || cause instanceof FilesError)) throw cause
    const fixes = [{ command: 'skedia test-app --help', why: 'see the smallest file' }]
    throw new CliError({ code: 'E_USAGE', message: `cannot use ${path}`, found: cause.message, fixes, cause })
  }
}

function findRunning(shell: Shell, platform: Platform, flags: ClusterFlags): FoundCluster {
  try {
    const found = findCluster(shell, platform.files, flags)
    requireControl(platform, found).close()
    return found
  } catch (error) {
    if (!(error instanceof CliError) || error.exitCode !== exitCodes.failed) throw error
    // The exit code 1 would mean that the application has failed the test.
    const { code, message, found, fixes } = error
    throw new CliError({ code, message, found, fixes, exitCode: exitCodes.unknown })
  }
}

/** Says at once what would otherwise fail after the cluster has started. */
async function requireHost(
  shell: Shell,
  platform: Platform,
  file: TestFile,
  running: FoundCluster | undefined,
): Promise<void> {
  const { files } = platform
  const refusal = (found: string, ...commands: readonly string[]): CliError =>
    new CliError({
      code: 'E_APPLICATION',
      message: 'cannot run this test here',
      found,
      fixes: commands.map((command) => ({ command })),
    })
  if (running?.cluster.runtime.kind === 'fake')
    throw refusal(`the cluster ${running.cluster.name} has simulated pods, and the test needs real ones`)
  const obstacles = running ? [] : await findObstacles(shell, platform, shell.env['TMPDIR'] || '/tmp')
  if (obstacles.length > 0) {
    const fixes = obstacles.map(({ fix }) => fix).filter((fix) => fix !== undefined)
    throw refusal(
      `it needs real pods: ${obstacles.map(({ reason }) => reason).join('; ')}`,
      ...fixes,
      'skedia doctor',
    )
  }
  if (file.install.chart !== undefined && !hasProgram(files, shell.env, 'helm'))
    throw refusal('a chart needs helm, which is not on the PATH')
  if ('http' in file.client && !running && findStaticBusybox(files, shell.env) === undefined)
    throw refusal('the HTTP clients need a static busybox', 'skedia doctor')
  if (!needsDisks(file)) return
  if (running && running.cluster.nodeSettings?.volumeType !== 'disk')
    throw refusal('power-cut needs a cluster that was started with --volume-type disk')
  if (!running && shell.uid !== 0) throw refusal('power-cut needs root; power-off does not')
}

/** A report that cannot be written does not change the verdict. */
function keep(shell: Shell, { files, clock }: Platform, run: Run, flags: TestAppFlags): string | undefined {
  try {
    return writeRun(
      files,
      absolute(shell, flags.runs),
      `app-${formatTime(clock.wallMs()).replace(/[-:]/g, '')}`,
      run,
    )
  } catch (error) {
    if (!(error instanceof FilesError)) throw error
    shell.stderr.write(` ! the report was not written: ${error.message}\n`)
    return undefined
  }
}
