/**
 * Asks a node's containers to end after its kubelet has stopped, from what lies in its directory: the preStop
 * command, the stop signal, and the pod's grace. Sidecars come last. Whoever calls this kills what is left.
 */
import { constants } from 'node:os'
import type { Pod } from '../../../api/types.ts'
import { messageOf } from '../../../platform/assert.ts'
import { sleep } from '../../../platform/clock.ts'
import type { Files } from '../../../platform/files.ts'
import type { Platform } from '../../../platform/platform.ts'
import { signalText } from '../../container-kill.ts'
import { allContainersOf, initContainersOf } from '../../pod-model.ts'
import { graceSecondsOf } from '../../pod-plan.ts'
import { readContainer, readJson, type StoredContainer } from './container-directory.ts'

type ShutdownPlatform = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>

const graceSecondsMax = 60
/** A container has this long after its signal, also when its hook has used the grace up. */
const signalGraceMs = 2000
const pollMs = 10
const signalNumbers: ReadonlyMap<string, number> = new Map(Object.entries(constants.signals))

/** Resolves when each container has ended, has used up its grace, or has turned out not to listen. */
export async function askContainersToEnd(platform: ShutdownPlatform, rootDir: string): Promise<void> {
  const { clock, files } = platform
  const directory = `${rootDir}/containers`
  const all = files.list(directory).flatMap((id) => readContainer(files, `${directory}/${id}`) ?? [])
  const askPod = async (uid: string): Promise<void> => {
    const pod = readJson<Pod>(files, `${rootDir}/checkpoints/${uid}.json`)
    if (pod === undefined) return
    const deadlineMs = clock.monotonicMs() + Math.min(graceSecondsOf(pod), graceSecondsMax) * 1000
    const own = all.filter(({ record }) => record.owner.podUid === uid)
    const rounds = [
      own.filter(({ record }) => record.owner.kind !== 'init'),
      ...initContainersOf(pod)
        .toReversed()
        .map(({ name }) => own.filter(({ record }) => record.owner.containerName === name)),
    ]
    for (const round of rounds)
      await Promise.all(round.map((container) => ask(platform, pod, container, deadlineMs)))
  }
  await Promise.all([...new Set(all.map(({ record }) => record.owner.podUid))].map(askPod))
}

async function ask(
  { clock, files, log, processes }: ShutdownPlatform,
  pod: Pod,
  { record, process }: StoredContainer,
  deadlineMs: number,
): Promise<void> {
  if (process === undefined) return
  const isAlive = () => processes.find(process.pid)?.startTicks === process.pidStartTicks
  const { id, owner, stopSignal = 'SIGTERM', runtime = { program: 'runc', root: '/run/runc' } } = record
  const leftMs = () => Math.max(signalGraceMs, Math.ceil(deadlineMs - clock.monotonicMs()))
  const run = (...args: readonly string[]) =>
    processes
      .run({ command: runtime.program, args: ['--root', runtime.root, ...args], timeoutMs: leftMs() })
      .catch((error: unknown) =>
        log.warn('a container could not be asked to end', { id, error: messageOf(error) }),
      )
  const hook = allContainersOf(pod).find(({ name }) => name === owner.containerName)?.lifecycle?.preStop?.exec
    ?.command
  if (hook !== undefined && isAlive()) await run('exec', id, ...hook)
  const signal = signalText(stopSignal)
  if (!isAlive() || !listensFor(files, process.pid, signalNumbers.get(signal) ?? Number(signal))) return
  if (signalNumbers.has(signal)) processes.kill(process.pid, signal)
  else await run('kill', id, signal)
  const endMs = clock.monotonicMs() + leftMs()
  while (isAlive() && clock.monotonicMs() < endMs) await sleep(clock, pollMs)
}

/**
 * By a handler, by blocking it (signalfd), or in sigtimedwait, where inits such as tini wait and no mask
 * shows it.
 */
function listensFor(files: Files, pid: number, signal: number): boolean {
  try {
    const masks = files.readText(`/proc/${pid}/status`).matchAll(/^Sig(?:Cgt|Blk):\s*(\w+)$/gm)
    const isInMask = [...masks].some(([, mask]) => ((BigInt(`0x${mask}`) >> BigInt(signal - 1)) & 1n) === 1n)
    return isInMask || files.readText(`/proc/${pid}/wchan`).includes('sigtimedwait')
  } catch {
    return false // it has ended meanwhile, or the image names no signal that exists
  }
}
