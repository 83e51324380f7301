/** Finds the containers that have ended by themselves, and reads their last lines. */
import { readText } from '../../../lib/platform/connections/http-text.ts'
import type { ClusterInternals } from '../../../cluster/library/internals.ts'
import { isPodTerminating } from '../../../lib/api/core/pod-conditions.ts'
import type { ContainerStateTerminated, Pod } from '../../../lib/api/types.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { patternOf } from '../../../lib/trace/wording.ts'
import type { ContainerCrash } from '../../checkers/application-record.ts'
import { printableLine } from './pod-log.ts'

export const killedExitCode = 137
const lastLinesCount = 8
const requestTimeoutMs = 5_000
/** A crash loop is shown by its first crashes that differ. */
const crashesPerContainerMax = 2

interface Exit {
  readonly container: string
  readonly end: ContainerStateTerminated
  /** Whether the kubelet serves its log as the previous one. */
  readonly isPrevious: boolean
}

export class CrashLog {
  readonly #cluster: ClusterInternals
  readonly #sinceWallMs: number
  /** By the UID of the pod and the id of the container. */
  readonly #crashes = new Map<string, ContainerCrash>()
  /** The logs that are being read, or have been. */
  readonly #requests = new Map<string, Promise<void>>()

  /** Exits before `sinceWallMs` are ignored. */
  constructor(cluster: ClusterInternals, sinceWallMs: number) {
    this.#cluster = cluster
    this.#sinceWallMs = sinceWallMs
  }

  /** In order of time. Crashes of one container that end in the same line count as one. */
  get crashes(): readonly ContainerCrash[] {
    const distinct: ContainerCrash[] = []
    for (const crash of this.#crashes.values()) {
      const own = distinct.filter(({ pod, container }) => pod === crash.pod && container === crash.container)
      const same = own.find((one) => endingOf(one) === endingOf(crash))
      if (same) distinct[distinct.indexOf(same)] = { ...same, count: same.count + 1 }
      else if (own.length < crashesPerContainerMax) distinct.push(crash)
    }
    return distinct
  }

  /** Notes the pod's latest exits. `name` is the pod as a target. Never rejects. */
  async observe(pod: Pod, name: string): Promise<void> {
    for (const exit of exitsOf(pod)) {
      const { container, end, isPrevious } = exit
      // The API's times have whole seconds.
      if (Date.parse(`${end.finishedAt}`) + 1000 <= this.#sinceWallMs) continue
      const key = `${pod.metadata.uid} ${container} ${end.containerID} ${end.startedAt}`
      // The kubelet may just have replaced the current container, so its log is read again as the previous.
      const request = `${key} ${isPrevious}`
      const crash = { pod: name, container, exitCode: Number(end.exitCode), reason: end.reason, count: 1 }
      const read = async (): Promise<void> => {
        try {
          this.#crashes.set(key, { ...crash, lastLines: await this.#readLastLines(pod, exit) })
        } catch (error) {
          this.#requests.delete(request)
          const lastLines = [`(cannot read its log: ${messageOf(error)})`]
          if (!this.#crashes.has(key)) this.#crashes.set(key, { ...crash, lastLines })
        }
      }
      if (!this.#requests.has(request)) this.#requests.set(request, read())
      await this.#requests.get(request)
    }
  }

  #readLastLines({ metadata }: Pod, { container, end, isPrevious }: Exit): Promise<readonly string[]> {
    const { platform, closed, send } = this.#cluster
    const query = `container=${container}&tailLines=${lastLinesCount}&previous=${isPrevious}`
    const url = `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}/log?${query}`
    const deadline = {
      clock: platform.clock,
      timeoutMs: requestTimeoutMs,
      attempted: 'the request',
      parent: closed,
    }
    return withDeadline(deadline, async (signal) => {
      const { status, body } = await send({ method: 'GET', url, signal, isAdmin: true })
      const text = await readText(body)
      if (status !== 200) throw new Error(`the apiserver responded with ${status}`)
      // A container that could not start has no log, but a message.
      return (text || (end.message ?? ''))
        .split('\n')
        .map(printableLine)
        .filter((line) => line.trim() !== '')
    })
  }
}

/** The latest exit of each container, unless that exit is normal or the node lost the container. */
function exitsOf(pod: Pod): readonly Exit[] {
  if (isPodTerminating(pod)) return []
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {}
  const exits: Exit[] = []
  for (const status of [...initContainerStatuses, ...containerStatuses]) {
    const end = status.state?.terminated ?? status.lastState?.terminated
    const mustRun = containerStatuses.includes(status) && pod.spec?.restartPolicy === 'Always'
    if (end === undefined || end.reason?.endsWith('Unknown') || (end.exitCode === 0 && !mustRun)) continue
    exits.push({ container: status.name, end, isPrevious: status.state?.terminated === undefined })
  }
  return exits
}

function endingOf({ exitCode, lastLines }: ContainerCrash): string {
  return `${exitCode} ${patternOf(lastLines.at(-1) ?? '')}`
}
