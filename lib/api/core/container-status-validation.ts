/**
 * Validates the container statuses in a pod status update.
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePodStatusUpdate).
 */
import { checkEach, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField } from '../meta/field-error.ts'
import type { ContainerStatus, Pod } from '../types.ts'
import { userIdProblems } from './pod-safety-validation.ts'
import { canRestartAll, restartsAfter } from './restart-rules.ts'

export const containerStatusLists = [
  'containerStatuses',
  'initContainerStatuses',
  'ephemeralContainerStatuses',
] as const

export type ContainerStatusList = (typeof containerStatusLists)[number]

export function validateContainerStatuses(next: Pod, previous: Pod): FieldErrors {
  return containerStatusLists.flatMap((list) =>
    checkEach(`status.${list}`, next.status?.[list], (at, status) =>
      collect(
        finalStatusUndoneBy(status, list, previous) &&
          forbiddenField(`${at}.state`, 'may not be transitioned to non-terminated state'),
        userProblems(`${at}.user.linux`, status, next),
      ),
    ),
  )
}

/**
 * If `next` would revive a container that has terminated permanently, returns that container's stored status.
 */
export function finalStatusUndoneBy(
  next: ContainerStatus,
  list: ContainerStatusList,
  { spec, status }: Pod,
): ContainerStatus | undefined {
  const stored = status?.[list]?.find(({ name }) => name === next.name)
  const terminated = stored?.state?.terminated
  if (terminated === undefined || next.state?.terminated !== undefined) return undefined
  if (list === 'ephemeralContainerStatuses') return stored
  if (!spec || canRestartAll(spec)) return undefined
  const container = [...(spec.containers ?? []), ...(spec.initContainers ?? [])].find(
    ({ name }) => name === next.name,
  )
  return restartsAfter(container ?? {}, spec.restartPolicy, terminated.exitCode ?? 0) ? undefined : stored
}

function userProblems(at: string, { user }: ContainerStatus, pod: Pod): FieldErrors {
  if (user?.linux === undefined) return []
  if (pod.spec?.os?.name === 'windows') return [forbiddenField(at, 'cannot be set for a windows pod')]
  const { uid, gid, supplementalGroups } = user.linux
  return collect(
    userIdProblems(`${at}.uid`, uid),
    userIdProblems(`${at}.gid`, gid),
    checkEach(`${at}.supplementalGroups`, supplementalGroups, userIdProblems),
  )
}
