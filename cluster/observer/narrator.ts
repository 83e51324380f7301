/**
 * Tells the terminal of `skedia up` of each failover, and of a lost or regained quorum. The narrator
 * wakes only when the records change, so it costs an idle cluster nothing.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { describeFailover, type TracedFailover } from '../../lib/trace/failovers.ts'
import type { Tone } from '../../lib/trace/wording.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'
import { ElectionRecords } from './election-records.ts'

/** The wait after a change, in which all members can write their part of one election. */
const pollMs = 400
/** The quorum counts as lost after this time without a leader. An ordinary election ends sooner. */
const leaderlessMsMin = 2_000

export function narrate(
  { clock, files }: Pick<Platform, 'clock' | 'files'>,
  { dir, supervisor }: { readonly dir: string; readonly supervisor: Supervisor },
  tell: (tone: Tone, text: string) => void,
): Component {
  const tasks = new TaskGroup((error) =>
    tell('warn', `failovers are no longer reported here: ${messageOf(error)}`),
  )
  const records = new ElectionRecords(files, dir, supervisor)
  const keyOf = ({ subject, to, term }: TracedFailover): string => `${subject} ${to} ${term}`
  let told = new Set<string>()
  let leaderlessSinceMs: number | undefined
  let isLost = false
  let isDue = false
  let isLooking = false
  const look = async (signal: AbortSignal): Promise<void> => {
    const { quorum, leader, members } = await supervisor.status(
      supervisor.remote ? undefined : await supervisor.observe(['store']),
    )
    await records.fetchRemote()
    if (signal.aborted) return
    const { failovers } = records.read()
    // The last phase of a fresh failover may still be missing.
    const settled = failovers.filter(
      ({ phases, endMs }) => phases.length > 2 || Math.abs(clock.wallMs() - endMs) > 2 * pollMs,
    )
    for (const failover of settled) if (!told.has(keyOf(failover))) tell('warn', describeFailover(failover))
    told = new Set(settled.map(keyOf))
    leaderlessSinceMs = quorum ? undefined : (leaderlessSinceMs ?? clock.monotonicMs())
    const responding = members.filter(({ term }) => term !== null).length
    const isMinority =
      2 * members.filter(({ role }) => role === 'down' || role === 'paused').length >= members.length
    const isOverdue =
      leaderlessSinceMs !== undefined &&
      (isMinority || clock.monotonicMs() - leaderlessSinceMs >= leaderlessMsMin)
    if (isOverdue && !isLost)
      tell(
        'bad',
        `store: quorum lost, so writes are blocked (${responding} of ${members.length} members running)`,
      )
    if (quorum && isLost) tell('good', `store: quorum regained, and ${leader} is the leader`)
    isLost = !quorum && (isLost || isOverdue)
    isDue ||= !quorum || settled.length < failovers.length
  }
  const onChange = (): void => {
    isDue = true
    if (isLooking || tasks.isClosed) return
    isLooking = true
    tasks.run('narrator', async (signal) => {
      while (isDue) {
        await sleep(clock, pollMs, signal)
        isDue = false
        await look(signal)
      }
      isLooking = false
    })
  }
  tasks.run('watch', async (signal) => {
    await records.fetchRemote()
    if (signal.aborted) return
    told = new Set(records.read().failovers.map(keyOf))
    const watch = files.watch(clusterPaths(dir).elections, onChange)
    signal.addEventListener('abort', () => watch.close())
  })
  return tasks
}
