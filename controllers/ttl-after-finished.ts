/**
 * Deletes Jobs `ttlSecondsAfterFinished` after they finish.
 * Source: Kubernetes pkg/controller/ttlafterfinished.
 */
import { jobs } from '../lib/api/batch/job.ts'
import { parseTime } from '../lib/api/meta/time.ts'
import type { Job } from '../lib/api/persisted.ts'
import { keyOf, splitKey } from '../lib/client/index.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { Controller, ControllerContext, ReconcileResult } from './framework/controller.ts'
import { ignoreNotFound } from './framework/errors.ts'

/** When the Job expires; undefined if it has no TTL or has not finished. Pure. */
export function expiryMs(job: Job): number | undefined {
  const seconds = job.spec?.ttlSecondsAfterFinished
  if (seconds === undefined || seconds === null || job.metadata.deletionTimestamp !== undefined)
    return undefined
  const ended = job.status?.conditions?.find(
    ({ type, status }) => (type === 'Complete' || type === 'Failed') && status === 'True',
  )
  const endedMs = parseTime(ended?.lastTransitionTime)
  return endedMs === undefined ? undefined : endedMs + seconds * 1000
}

export const ttlAfterFinishedController: Controller = {
  name: 'ttl-after-finished-controller',
  start: (context) => {
    const queue = context.reconciler('ttl-after-finished', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    const enqueue = (job: Job) => {
      if (expiryMs(job) !== undefined) queue.add(keyOf(job))
    }
    context.informer(jobs).onChange({
      add: enqueue,
      update: (_, job) => enqueue(job),
      delete: (job) => queue.cancelDelay(keyOf(job)),
    })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const resource = context.client.resource(jobs, namespace)
  const cached = context.informer(jobs).get(namespace, name)
  const cachedExpiryMs = cached && expiryMs(cached)
  if (cachedExpiryMs === undefined) return undefined
  if (cachedExpiryMs > context.nowMs()) return { requeueAfterMs: cachedExpiryMs - context.nowMs() }
  // The TTL may have changed, so check the live object before deleting.
  const live = await ignoreNotFound(resource.get(name, { signal }))
  const liveExpiryMs = live && expiryMs(live)
  sometimes('ttl: a live read finds a Job that does not expire', live !== undefined && !liveExpiryMs)
  if (!live || liveExpiryMs === undefined) return undefined
  sometimes('ttl: a live read finds a longer TTL', liveExpiryMs > context.nowMs())
  if (liveExpiryMs > context.nowMs()) return { requeueAfterMs: liveExpiryMs - context.nowMs() }
  const { uid, resourceVersion } = live.metadata
  const preconditions = { uid, resourceVersion }
  await ignoreNotFound(resource.delete(name, { propagationPolicy: 'Foreground', preconditions, signal }))
  return undefined
}
