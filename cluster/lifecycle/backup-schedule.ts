/** Scheduled backups. The schedule follows the time in the newest file's name, so it survives restarts. */
import { Backoff } from '../../lib/platform/timeouts/liveness.ts'
import { pollingClock } from '../../lib/platform/clock.ts'
import { copyIdOf } from '../host/ownership.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { fileTimestamp } from '../state/store/member-data.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { ProcessResult } from '../../lib/platform/processes.ts'

const checkMs = 10_000
const pauseMaxMs = 10 * 60_000
const commandTimeoutMs = 60 * 60_000

export function scheduleBackups(managed: ManagedCluster): void {
  const { platform, shell, dir, cluster, signal } = managed
  const { files, clock, processes } = platform
  const schedule = cluster.backups
  if (schedule === undefined) return
  const directory = schedule.directory ?? managed.paths.backups
  const prefix = `${directory}/${namePrefixOf(managed)}`
  const pathAt = (wallMs: number) => `${prefix}${fileTimestamp(wallMs)}.tar`
  // Files with a future timestamp neither delay nor displace new backups.
  const existing = () =>
    files
      .list(directory)
      .map((name) => `${directory}/${name}`)
      .filter(
        (path) =>
          path.startsWith(prefix) &&
          /^\d{8}T\d{6}Z\.tar$/.test(path.slice(prefix.length)) &&
          path <= pathAt(clock.wallMs()),
      )
  const run = async (what: string, command: string, args: readonly string[]) => {
    const result = await processes.run({
      command,
      args,
      timeoutMs: commandTimeoutMs,
      allowFailure: true,
      signal,
    })
    if (result.code !== 0) throw new CommandFailed(what, result)
  }
  let awaitingHook: string | undefined
  // A backup costs the store disk space and time, so a failed one is repeated less and less often.
  const backoff = new Backoff({ baseMs: checkMs, maxMs: Math.min(schedule.everyMs, pauseMaxMs) })
  let failure: { readonly error: unknown; readonly untilMs: number } | undefined
  const onFailure: ReportedProblem = {
    code: 'backup-failed',
    severity: 'warning',
    message: 'the scheduled backup failed',
    fixes: [{ command: 'skedia backup FILE', why: 'take one manually; the scheduled one is retried' }],
  }
  const backUpIfDue = async (): Promise<void> => {
    if (managed.isBusy || managed.cluster.isRemoved) return
    files.makeDirectory(directory, { mode: 0o700 })
    if ((existing().at(-1) ?? '') <= pathAt(clock.wallMs() - schedule.everyMs)) {
      if (failure && clock.monotonicMs() < failure.untilMs) throw failure.error
      const path = pathAt(clock.wallMs())
      // A backup that was killed leaves its temporary files.
      for (const name of files.list(directory))
        if (`${directory}/${name}`.startsWith(prefix) && /\.tar\.\d+\.part(\.\w+)?$/.test(name))
          files.remove(`${directory}/${name}`)
      // In a child process, because the supervisor's event loop carries API traffic.
      await run('skedia backup', shell.nodePath, [shell.entry, 'backup', path, '--dir', dir, '--json']).catch(
        (error: unknown) => {
          failure = { error, untilMs: clock.monotonicMs() + backoff.nextMs() }
          // If the disk is full, delete the oldest backup now. The new backup would have replaced it, and may
          // need its space.
          const kept = Math.max(1, schedule.keep - 1)
          if (error instanceof CommandFailed && error.isDiskFull)
            for (const old of existing().slice(0, -kept)) files.remove(old)
          throw error
        },
      )
      backoff.reset()
      for (const old of existing().slice(0, -schedule.keep)) files.remove(old)
      awaitingHook = path
    }
    if (schedule.hook && awaitingHook)
      await run('the hook', 'sh', ['-c', schedule.hook, 'backup-hook', awaitingHook])
    awaitingHook = undefined
  }
  managed.repeat(
    onFailure,
    Math.min(checkMs, schedule.everyMs),
    backUpIfDue,
    pollingClock(clock, schedule.everyMs / 100),
  )
}

/**
 * The prefix of a backup's name. It contains the cluster's id and a copy's id, so that in a shared directory
 * the retention never deletes the backups of another cluster, or of a copy's original.
 */
function namePrefixOf({ platform, cluster, dir }: ManagedCluster): string {
  const copyId = cluster.backups?.directory && copyIdOf(platform.files, dir)
  return `${cluster.name}-${cluster.id}${copyId ? `.${copyId}` : ''}-`
}

/** With `--json`, a failed `skedia` prints its error as an object. A hook, or a crash, writes to stderr. */
class CommandFailed extends Error {
  readonly isDiskFull: boolean

  constructor(what: string, { code, stdout, stderr }: ProcessResult) {
    const line = stdout.split('\n').find((one) => one.startsWith('{"v":1,"type":"error"')) ?? '{}'
    const { message, found, isDiskFull } = trusted<{ message?: string; found?: string; isDiskFull?: true }>(
      JSON.parse(line),
    )
    const reason = message === undefined ? stderr : [message, found ?? []].flat().join(': ')
    super(`${what} exited with code ${code} ${reason.split('\n')[0]}`.trim())
    this.isDiskFull = isDiskFull === true
  }
}
