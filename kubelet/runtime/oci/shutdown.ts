/**
 * Gracefully stops a node's containers after its kubelet has exited, using the state on disk. It runs preStop
 * exec hooks, sends the stop signals, and waits for the grace period. Sidecars stop last in their pod. As in
 * Kubernetes' graceful node shutdown, critical pods, such as DNS servers, stop after all others. The caller
 * kills whatever remains.
 */
import { constants } from 'node:os'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { signalText } from '../../containers/container-kill.ts'
import { allContainersOf, initContainersOf } from '../../pods/pod-model.ts'
import { graceSecondsOf } from '../../pods/pod-plan.ts'
import type { KubeletPod } from '../../pods/pod.ts'
import { readState } from '../../state/state-files.ts'
import { readContainer, type StoredContainer } from './container-directory.ts'
import { writeProcessFile } from './runtime-files.ts'

type ShutdownPlatform = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>

const graceSecondsMax = 60
/** The priority of the class `system-cluster-critical`. */
const criticalPriority = 2_000_000_000
/** The minimum time after the stop signal, even if the preStop hook used up the grace period. */
const signalGraceMs = 2000
const pollMs = 10
const signalNumbers: ReadonlyMap<string, number> = new Map(Object.entries(constants.signals))

/** Resolves when every container has exited, run out of grace, or is known to ignore its stop signal. */
export async function stopContainersGracefully(
  platform: ShutdownPlatform,
  rootDirs: readonly string[],
): Promise<void> {
  for (const isCritical of [false, true])
    await Promise.all(rootDirs.map((rootDir) => stopPodsOf(platform, rootDir, isCritical)))
}

async function stopPodsOf(platform: ShutdownPlatform, rootDir: string, isCritical: boolean): Promise<void> {
  const { clock, files } = platform
  const directory = `${rootDir}/containers`
  const all = files
    .list(directory)
    .map((id) => readContainer(files, `${directory}/${id}`))
    .filter(isDefined)
  const stopPod = async (uid: string): Promise<void> => {
    const pod = readState<KubeletPod>(files, `${rootDir}/checkpoints/${uid}.json`)
    if (pod === undefined || (pod.spec.priority ?? 0) >= criticalPriority !== isCritical) return
    const deadlineMs = clock.monotonicMs() + Math.min(graceSecondsOf(pod), graceSecondsMax) * 1000
    const own = all.filter(({ record }) => record.owner.podUid === uid)
    const rounds = [
      own.filter(({ record }) => record.owner.kind !== 'init'),
      ...initContainersOf(pod)
        .toReversed()
        .map(({ name }) => own.filter(({ record }) => record.owner.containerName === name)),
    ]
    for (const round of rounds)
      await Promise.all(
        round.map((container) => stopContainer(platform, container, { pod, directory, deadlineMs })),
      )
  }
  await Promise.all([...new Set(all.map(({ record }) => record.owner.podUid))].map(stopPod))
}

async function stopContainer(
  { clock, files, log, processes }: ShutdownPlatform,
  container: StoredContainer,
  {
    pod,
    directory,
    deadlineMs,
  }: { readonly pod: KubeletPod; readonly directory: string; readonly deadlineMs: number },
): Promise<void> {
  const { record, process } = container
  if (process === undefined) return
  const isAlive = () => processes.find(process.pid)?.startTicks === process.pidStartTicks
  const { id, owner, stopSignal = 'SIGTERM', runtime = { program: 'runc', root: '/run/runc' } } = record
  const leftMs = () => Math.max(signalGraceMs, Math.ceil(deadlineMs - clock.monotonicMs()))
  const run = (...args: readonly string[]) =>
    processes.run({ command: runtime.program, args: ['--root', runtime.root, ...args], timeoutMs: leftMs() })
  const exec = async (command: readonly string[]): Promise<void> => {
    const file = { container, bundle: `${directory}/${id}`, name: 'pre-stop' }
    await run('exec', '--process', writeProcessFile(files, file, { command, hasTty: false }), id)
  }
  const warn = (error: unknown) =>
    log.warn('failed to stop a container gracefully', { id, error: messageOf(error) })
  const hook = allContainersOf(pod).find(({ name }) => name === owner.containerName)?.lifecycle?.preStop?.exec
    ?.command
  if (hook !== undefined && isAlive()) await exec(hook).catch(warn)
  const signal = signalText(stopSignal)
  if (!isAlive() || !handlesSignal(files, process.pid, signalNumbers.get(signal) ?? Number(signal))) return
  if (signalNumbers.has(signal)) processes.kill(process.pid, signal)
  else await run('kill', id, signal).catch(warn)
  const endMs = clock.monotonicMs() + leftMs()
  while (isAlive() && clock.monotonicMs() < endMs) await sleep(clock, pollMs)
}

/**
 * Whether the process catches the signal, blocks it (signalfd), or is in sigtimedwait. Init programs such as
 * tini use sigtimedwait, which does not show in the signal masks.
 */
function handlesSignal(files: Files, pid: number, signal: number): boolean {
  try {
    const masks = files.readText(`/proc/${pid}/status`).matchAll(/^Sig(?:Cgt|Blk):\s*(\w+)$/gm)
    const isInMask = [...masks].some(([, mask]) => ((BigInt(`0x${mask}`) >> BigInt(signal - 1)) & 1n) === 1n)
    return isInMask || files.readText(`/proc/${pid}/wchan`).includes('sigtimedwait')
  } catch {
    return false // the process has exited, or the image's stop signal is invalid
  }
}
