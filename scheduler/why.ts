/** Explains a pod's placement for `skedia why`, from the recorded decision or a dry run. Read-only. */
import { events } from '../lib/api/core/event.ts'
import type { Persisted, Pod } from '../lib/api/persisted.ts'
import type { Event } from '../lib/api/types.ts'
import { type ComponentClient, createInformers } from '../lib/client/index.ts'
import { TaskGroup } from '../lib/platform/async/tasks.ts'
import { podInfoOf, withNodeName } from './cache/pod-info.ts'
import { watchCluster } from './cluster-view.ts'
import type { SchedulerSettings } from './configuration/settings.ts'
import { type SchedulingExplanation, explanationReason, recordedExplanation } from './explanation.ts'
import { createSchedulerApi } from './scheduler-api.ts'
import type { SchedulerPlatform } from './scheduler-core.ts'

/**
 * The latest recorded decision, unless the pod has since been bound to another node.
 * @throws ApiError, NetworkError
 */
export async function findRecordedDecision(
  client: ComponentClient,
  pod: Pod,
): Promise<{ readonly explanation: SchedulingExplanation; readonly time: string | undefined } | undefined> {
  const fieldSelector = `involvedObject.uid=${pod.metadata.uid},reason=${explanationReason}`
  const { items } = await client.resource(events, pod.metadata.namespace).list({ fieldSelector })
  // Timestamps have one-second resolution, which is too coarse to order attempts.
  const version = ({ metadata }: Persisted<Event>): bigint => BigInt(metadata.resourceVersion)
  const [newest] = items.toSorted((a, b) => (version(a) > version(b) ? -1 : 1))
  const explanation = newest && recordedExplanation(newest)
  const nodeName = pod.spec.nodeName
  if (!explanation || (nodeName && explanation.chosen !== nodeName)) return undefined
  return { explanation, time: newest.lastTimestamp ?? undefined }
}

/**
 * Runs the pod's profile on every node, as if the pod were unscheduled. Skips extenders, because some reserve
 * devices when called. Returns undefined if `settings` has no profile for the pod.
 * @throws the signal's reason
 */
export async function decideAgain(
  platform: SchedulerPlatform,
  question: { readonly client: ComponentClient; readonly settings: SchedulerSettings; readonly pod: Pod },
  signal: AbortSignal,
): Promise<SchedulingExplanation | undefined> {
  const { client, pod } = question
  const profiles = question.settings.profiles.map((profile) => ({
    ...profile,
    percentageOfNodesToScore: 100,
  }))
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const api = createSchedulerApi(client, () => {})
  const informers = createInformers(platform, client, tasks)
  const view = watchCluster(
    client,
    { informers, tasks },
    { platform, api, settings: { profiles, extenders: [] } },
  )
  const unscheduled = withNodeName(podInfoOf({ ...pod, status: {} }), '')
  try {
    return await view.withCore(signal, async (core) => {
      if (!core.hasProfileFor(pod)) return undefined
      core.cache.removePod(unscheduled.uid)
      return core.dryRun(unscheduled, signal)
    })
  } finally {
    await tasks.close()
  }
}
