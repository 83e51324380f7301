/**
 * `skedia check`: runs clients and faults on real processes, then checks the history. See
 * `docs/guides/checking.md`.
 */
import { InvalidArgumentError, Option } from 'commander'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import {
  faultFamilies,
  type FaultFamily,
  type ReadMode,
  readModes,
  timeMsMin,
} from '../../harness/real/index.ts'
import { describeInjection, ProgressLine, type Run, timedLine, writeRun } from '../../harness/report/index.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { chooseTarget, defaultCheckPort, type CheckTargetFlags } from '../faults/check-target.ts'
import { concludeRun } from '../faults/run-outcome.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags } from './cluster-flags.ts'
import { eraseLine } from '../output/terminal.ts'

interface CheckFlags extends CheckTargetFlags {
  readonly time: number
  readonly clients: number
  readonly seed?: number
  readonly reads: ReadMode
  readonly runs: string
  readonly json?: boolean
}

const timeMsMax = 3_600_000

export const check: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .option(
        '--faults <names>',
        `any of ${faultFamilies.join(',')}, or none (default: all supported ones except full-disk and power-cut)`,
        parseFamilies,
      )
      .addOption(
        new Option('--time <duration>', 'how long clients and faults run')
          .argParser(parseTime)
          .default(30_000, '30s'),
      )
      .option('--clients <count>', 'number of concurrent clients', integer(1, 200), 10)
      .addOption(
        new Option(
          '--reads <mode>',
          'serializable reads are judged as if they were linearizable, which finds stale ones',
        )
          .choices(readModes)
          .default('linearizable'),
      )
      .option('--seed <number>', 'the same seed gives the same faults', integer(0, 2 ** 31 - 1))
      .addOption(
        new Option(
          '--target <name>',
          "the running cluster's store or API, or temporary Skedia or etcd members",
        )
          .choices(['cluster', 'api', 'skedia', 'etcd'])
          .default('cluster'),
      )
      .option('--members <count>', 'number of temporary members (default: 3)', integer(1, 7))
      .option(
        '--base-port <port>',
        `first port of the temporary members (default: ${defaultCheckPort})`,
        integer(1024, 65_000),
      )
      .option('--no-namespaces', 'run temporary members on loopback, even as root')
      .option('--report', 'has no effect, because every run is saved')
      .option('--runs <path>', 'directory for saved runs', 'runs')
      .option('--json', 'print the result as JSON')
      .addHelpText(
        'after',
        '\nExit codes: 0 passed, 1 violation found, 2 inconclusive or nothing was tested.',
      )
      .action(() => choose((shell) => runSubcommand(shell, command.opts<CheckFlags>())))
  },
}

async function runSubcommand(shell: Shell, flags: CheckFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'check', logLevel: 'silent' })
  const interrupt = new AbortController()
  const onSignal = (): void => {
    if (!interrupt.signal.aborted)
      shell.stderr.write('\n ! interrupted: removing the faults and cleaning up\n')
    interrupt.abort()
  }
  const undos = (['SIGINT', 'SIGTERM', 'SIGHUP', 'EPIPE'] as const).map((signal) =>
    shell.onSignal(signal, onSignal),
  )
  try {
    const run = await perform(shell, platform, flags, interrupt.signal)
    const name = `check-${formatTime(platform.clock.wallMs()).replace(/[-:]/g, '')}-${platform.processes.pid}`
    return concludeRun(shell, run, {
      json: flags.json,
      keep: () => writeRun(platform.files, absolute(shell, flags.runs), name, run),
    })
  } catch (error) {
    // Exit code 1 must mean a violation and nothing else.
    if (!(error instanceof CliError) || error.code === 'E_USAGE') throw error
    const { code, message, found, fixes } = error
    throw new CliError({ code, message, found, fixes, exitCode: exitCodes.unknown, cause: error })
  } finally {
    for (const undo of undos) undo()
  }
}

async function perform(
  shell: Shell,
  platform: Platform,
  flags: CheckFlags,
  signal: AbortSignal,
): Promise<Run> {
  const { time: timeMs, clients, reads, seed = platform.random.int(1_000_000) } = flags
  if (reads === 'serializable' && flags.target === 'api')
    throw new CliError({
      code: 'E_USAGE',
      message: '--reads serializable applies to the store, not to --target api',
      fixes: [{ command: 'skedia check --reads serializable', why: 'check the store' }],
    })
  const target = chooseTarget(shell, platform, flags)
  // Without --faults, a short run uses as many fault families as fit.
  const families =
    flags.faults ??
    target.families.filter((_, index, all) => index === 0 || timeMsMin(all.slice(0, index + 1)) <= timeMs)
  const faults = families.join(',') || 'none'
  const subject = await target.open()
  let progress: ProgressLine | undefined
  const print = (text: string): void => {
    progress?.clear()
    if (!flags.json) shell.stdout.write(text)
  }
  const onWarning = (warning: string): void => shell.stderr.write(` ! ${warning}\n`)
  print(`   ${subject.title} · ${clients} clients for ${timeMs / 1000} s · faults ${faults} · seed ${seed}\n`)
  if (timeMs < timeMsMin(families))
    onWarning(`not every fault fits: a conclusive run needs --time ${Math.ceil(timeMsMin(families) / 1000)}s`)
  try {
    return await subject.run({
      families,
      timeMs,
      clients,
      reads,
      seed,
      signal,
      onWarning,
      command: `skedia check${target.flagsText} --faults ${faults} --time ${timeMs / 1000}s --clients ${clients} --seed ${seed}${reads === 'serializable' ? ' --reads serializable' : ''}`,
      onInjection: (injection) => print(timedLine(injection.startMs, describeInjection(injection))),
      onSequence: (title) => print(`   ${title}:\n`),
      onProgress: (done) => {
        progress ??= new ProgressLine(platform.clock, shell.stderr, eraseLine())
        progress.update({ ...done, unit: 'operations' })
      },
    })
  } finally {
    progress?.clear()
    await subject.close()
  }
}

function parseFamilies(text: string): readonly FaultFamily[] {
  if (text === 'none') return []
  return [...new Set(text.split(','))].map((name) => {
    const family = faultFamilies.find((each) => each === name)
    if (family === undefined)
      throw new InvalidArgumentError(
        `unknown fault "${name}"; expected none, or some of ${faultFamilies.join(',')}.`,
      )
    return family
  })
}

function parseTime(text: string): number {
  const timeMs = Math.round(parseDurationFlag(text))
  if (timeMs < 1000 || timeMs > timeMsMax) throw new InvalidArgumentError('expected 1s to 1h.')
  return timeMs
}
