/**
 * The part of `skedia up` that becomes the supervisor. It is most of the command's code, which `--detach`
 * does not load before it starts the supervisor in the background.
 */
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { bringUp, type BringUpOptions, type RunningCluster } from '../../cluster/lifecycle/bring-up.ts'
import { awaitSupervisorExit } from '../../cluster/supervisor/watchdog.ts'
import { startBalancerThread } from '../../cluster/network/load-balancer/balancer-thread.ts'
import { createClusterPlatform } from '../../cluster/host/cluster-platform.ts'
import { version } from '../../cluster/version.ts'
import { watchParent } from '../../lib/platform/node/parent.ts'
import { installFatalHandlers } from '../../lib/platform/node/platform.ts'
import { createFileRecorder } from '../../lib/platform/node/recorder.ts'
import type { TokenKey } from '../../lib/platform/node/token-key.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { readyEvent, renderBanner } from '../output/banner.ts'
import { type OutputForm, renderNews, renderNote, renderStep } from '../output/steps.ts'
import { grantAccess } from './up-access.ts'

/** The flags of `up`, and what the command has derived from them. */
export interface SupervisorFlags
  extends Pick<BringUpOptions, 'backup' | 'requested' | 'timeoutMs' | 'canExtendTimeout'> {
  /** A key for ServiceAccount tokens that is already being generated. */
  readonly tokenKey: Promise<TokenKey> | undefined
  readonly runtime?: string
  readonly stepTimeout?: number
  readonly mergeKubeconfig?: boolean
  readonly ephemeral?: boolean
  readonly takeOver?: boolean
  readonly background?: boolean
  readonly watchdog?: boolean
  readonly quiet?: boolean
}

export async function runInForeground(
  shell: Shell,
  flags: SupervisorFlags,
  dir: string,
  form: OutputForm,
): Promise<number> {
  const write = (text: string) => {
    if (!flags.quiet) shell.stdout.write(text)
  }
  const onNote = (note: string): void => write(renderNote(form, note))
  const recorder = createFileRecorder(`${clusterPaths(dir).elections}/supervisor.jsonl`)
  const platform = { ...createClusterPlatform('supervisor', flags.tokenKey), recorder, fatal: fatalOf(shell) }
  installFatalHandlers(platform.fatal)
  const own = { platform, shell, dir, onNote }
  const start = await starterOf(flags, own)
  if (start === undefined) return exitCodes.ok
  const stopping = new AbortController()
  const stopRequested = new Promise<void>((resolve) =>
    stopping.signal.addEventListener('abort', () => resolve(), { once: true }),
  )
  const started: { cluster?: RunningCluster; isStoppedFromOutside?: boolean } = {}
  const requestStop = () => {
    if (stopping.signal.aborted) {
      shell.stderr.write('killing everything now\n')
      void (started.cluster?.stopNow() ?? Promise.resolve()).finally(() => shell.exit(exitCodes.interrupted))
    }
    stopping.abort(interrupted())
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) shell.onSignal(signal, requestStop)
  if (flags.ephemeral) watchParent(() => stopping.abort(interrupted()))

  if (form !== 'json') write(`skedia ${version} · node ${shell.nodeVersion} · ${shell.platform}\n\n`)
  const running = await start({
    backup: flags.backup,
    ...own,
    balancer: startBalancerThread(platform, onNote),
    hasWatchdog: flags.background,
    loadConsistencyCheck: async () => (await import('../../harness/real/register-check.ts')).RegisterCheck,
    requested: flags.requested,
    runtime: flags.runtime,
    timeoutMs: flags.timeoutMs,
    canExtendTimeout: flags.canExtendTimeout,
    stepTimeoutMs: flags.stepTimeout && flags.stepTimeout * 1000,
    onStep: (step) => write(renderStep(form, step)),
    onStop: () => {
      started.isStoppedFromOutside = true
      stopping.abort(interrupted())
    },
    signal: stopping.signal,
  })
  started.cluster = running
  const { watchdog } = running.supervisor
  await watchdog?.start()
  const access = { shell, files: platform.files, flags, onNote, signal: stopping.signal }
  const narrator = flags.quiet || flags.background ? undefined : await narratorOf(own, running, form)
  const code = announce(shell, running, form, await grantAccess(access, running))
  await stopRequested
  await narrator?.close()
  await watchdog?.close()
  if (form !== 'json') write('\nstopping pods and processes (press Ctrl-C again to kill them)\n')
  const startMs = platform.clock.monotonicMs()
  await running.stop()
  // The other command may be `down --purge`, so this message does not promise that the data is kept.
  const fate = started.isStoppedFromOutside ? 'as another command asked' : `all data kept in ${dir}`
  const stopMs = Math.round(platform.clock.monotonicMs() - startMs)
  write(
    form === 'json'
      ? `${JSON.stringify({ v: 1, type: 'stopped', ms: stopMs })}\n`
      : ` stopped in ${stopMs} ms · ${flags.ephemeral ? `removing ${dir}` : fate}\n`,
  )
  return code
}

function fatalOf(shell: Shell): (error: Error) => void {
  return (error) => {
    shell.stderr.write(`skedia up: ${error.stack ?? error.message}\n`)
    shell.exit(exitCodes.bug)
  }
}

async function narratorOf(
  { platform, shell }: { readonly platform: Platform; readonly shell: Shell },
  running: RunningCluster,
  form: OutputForm,
): Promise<Component | undefined> {
  if (form === 'json') return undefined
  const { narrate } = await import('../../cluster/observer/narrator.ts')
  return narrate(platform, running, (tone, text) =>
    shell.stdout.write(renderNews(form, { atMs: platform.clock.wallMs(), tone, text })),
  )
}

/** The function that starts the cluster. A watchdog waits here, and gets undefined if it is never needed. */
async function starterOf(
  { takeOver, watchdog }: SupervisorFlags,
  own: Parameters<typeof awaitSupervisorExit>[0],
): Promise<typeof bringUp | undefined> {
  if (!takeOver && !watchdog) return bringUp
  // Import before waiting, because the installed files may have changed by the time that the supervisor dies.
  const successor = await import('../../cluster/lifecycle/take-over.ts')
  if (takeOver) return successor.takeOver
  const predecessor = await awaitSupervisorExit(own)
  return predecessor && ((options) => successor.succeed(options, predecessor))
}

function interrupted(): CliError {
  return new CliError({
    code: 'E_NOT_READY',
    message: 'stopped before the cluster was Ready',
    exitCode: exitCodes.interrupted,
  })
}

/** Prints the summary and returns the exit code. */
function announce(shell: Shell, running: RunningCluster, form: OutputForm, clientDir: string): number {
  const { missing, timedOut } = running.readiness
  shell.stdout.write(
    renderBanner(
      form,
      { ...readyEvent(running), kubeconfig: clusterPaths(clientDir).kubeconfig },
      shell.program,
    ),
  )
  return missing.length === 0 && !timedOut ? exitCodes.ok : timedOut ? exitCodes.timedOut : exitCodes.failed
}
