/**
 * A node can lose the records of its containers: in a power cut, or when its directory is put back from an
 * older copy. The pod's status then stands in for them, so that `restartCount` never decreases and a
 * container that has completed does not run again. Pure.
 *
 * Source: kubelet `kubelet_pods.go` (convertToAPIContainerStatuses), for the status of a vanished container.
 */
import type {
  ContainerState,
  ContainerStateTerminated,
  ContainerStatus,
  PodStatus,
} from '../../lib/api/types.ts'
import { parseTime } from '../../lib/platform/clock.ts'
import { latestRecord } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerKind, ContainerRecord } from '../runtime/oci-runtime.ts'

interface Reported {
  readonly pod: KubeletPod
  /** The newest first. */
  readonly statuses: readonly (PodStatus | undefined)[]
  readonly wallMs: number
}

const statusFields = {
  init: 'initContainerStatuses',
  main: 'containerStatuses',
  ephemeral: 'ephemeralContainerStatuses',
} as const satisfies Record<ContainerKind, keyof PodStatus>

/** `records`, completed by the attempts and exit codes that only the status knows. */
export function withLostRecords(
  records: readonly ContainerRecord[],
  reported: Reported,
): readonly ContainerRecord[] {
  const containers = [...records]
  for (const record of reportedRecords(reported)) {
    const { containerName, attempt } = record
    const index = containers.findIndex(
      (one) => one.containerName === containerName && one.attempt === attempt,
    )
    const own = containers[index]
    if (own === undefined) {
      // Only the two newest attempts are kept.
      if (attempt >= (latestRecord({ containers }, containerName)?.attempt ?? 0) - 1) containers.push(record)
    } else if (own.isExitUnknown && !record.isExitUnknown) {
      containers[index] = { ...own, ...record, sandboxId: own.sandboxId }
    }
  }
  return containers
}

function* reportedRecords(reported: Reported): Iterable<ContainerRecord> {
  for (const podStatus of reported.statuses)
    for (const kind of ['init', 'main', 'ephemeral'] as const)
      for (const status of podStatus?.[statusFields[kind]] ?? []) {
        // While a container waits to restart, `restartCount` is the attempt that `lastState` describes.
        const states = [status.state, status.lastState].filter((one) => one?.running ?? one?.terminated)
        for (const [age, state = {}] of states.entries())
          if (status.containerID) yield recordOf(reported, { status, kind, state, age })
      }
}

function recordOf(
  { pod: { metadata }, wallMs }: Reported,
  attempt: {
    readonly status: ContainerStatus
    readonly kind: ContainerKind
    readonly state: ContainerState
    /** 0 for the newest attempt, and 1 for the one before. */
    readonly age: number
  },
): ContainerRecord {
  const { status, kind, state, age } = attempt
  const end: ContainerStateTerminated = state.terminated ?? {
    exitCode: 137,
    reason: 'ContainerStatusUnknown',
  }
  const runtimeId = end.containerID ?? status.containerID ?? ''
  const startedAtMs = parseTime(end.startedAt ?? state.running?.startedAt ?? '') ?? wallMs
  return {
    ...{ podUid: metadata.uid, podNamespace: metadata.namespace, podName: metadata.name },
    ...{ containerName: status.name, kind, attempt: status.restartCount - age },
    ...{ id: runtimeId.replace(/^.*\/\//, ''), runtimeId, sandboxId: 'lost', specHash: '' },
    ...{ image: status.image, imageId: status.imageID, createdAtMs: startedAtMs, startedAtMs },
    state: 'exited',
    exitCode: end.exitCode,
    finishedAtMs: parseTime(end.finishedAt ?? '') ?? wallMs,
    wasOomKilled: end.reason === 'OOMKilled',
    isExitUnknown: end.reason === 'ContainerStatusUnknown',
    hasNotStarted: end.reason === 'StartError',
    ...(end.message ? { terminationMessage: end.message } : {}),
  }
}
