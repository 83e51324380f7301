/**
 * The two answers to "why is this pod there, or nowhere?": what the scheduler recorded, and a dry run. Both
 * only read.
 */
import { events } from '../api/core/event.ts'
import type { Pod } from '../api/persisted.ts'
import type { Event } from '../api/types.ts'
import type { ApiClient } from '../client/index.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { podInfoOf, withNodeName } from './cache/pod-info.ts'
import { watchCluster } from './cluster-view.ts'
import type { SchedulerSettings } from './configuration/settings.ts'
import { type Explanation, explanationReason, recordedExplanation } from './explanation.ts'
import { createSchedulerApi } from './scheduler-api.ts'
import type { SchedulerPlatform } from './scheduler-core.ts'

/**
 * The newest record of a decision about the pod, if it agrees with where the pod is.
 * @throws ApiError, NetworkError
 */
export async function findRecordedDecision(
  client: ApiClient,
  pod: Pod,
): Promise<{ readonly explanation: Explanation; readonly time: string | undefined } | undefined> {
  const fieldSelector = `involvedObject.uid=${pod.metadata.uid},reason=${explanationReason}`
  const { items } = await client.resource(events, pod.metadata.namespace).list({ fieldSelector })
  // Timestamps have whole seconds, which cannot order two attempts.
  const version = ({ metadata }: Event): bigint => BigInt(metadata.resourceVersion ?? 0)
  const [newest] = items.toSorted((a, b) => (version(a) > version(b) ? -1 : 1))
  const explanation = newest && recordedExplanation(newest)
  const nodeName = pod.spec?.nodeName
  if (!explanation || (nodeName && explanation.chosen !== nodeName)) return undefined
  return { explanation, time: newest.lastTimestamp ?? undefined }
}

/**
 * Runs the pod's profile over every node, as if the pod had none yet. Extenders are not asked, because some
 * reserve devices when they are. Undefined when `settings` have no profile for the pod.
 * @throws the signal's reason
 */
export async function decideAgain(
  platform: SchedulerPlatform,
  question: { readonly client: ApiClient; readonly settings: SchedulerSettings; readonly pod: Pod },
  signal: AbortSignal,
): Promise<Explanation | undefined> {
  const { client, pod } = question
  const profiles = question.settings.profiles.map((profile) => ({
    ...profile,
    percentageOfNodesToScore: 100,
  }))
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const api = createSchedulerApi(client, () => {})
  const view = watchCluster(client, tasks, { platform, api, settings: { profiles, extenders: [] } })
  const unplaced = withNodeName(podInfoOf({ ...pod, status: {} }), '')
  try {
    return await view.withCore(signal, async (core) => {
      if (!core.hasProfileFor(pod)) return undefined
      core.cache.removePod(unplaced.uid)
      return core.dryRun(unplaced, signal)
    })
  } finally {
    await tasks.close()
  }
}
