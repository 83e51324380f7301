/**
 * Deletes Jobs `ttlSecondsAfterFinished` after they finish.
 * Source: Kubernetes pkg/controller/ttlafterfinished.
 */
import { jobs } from '../lib/api/batch/job.ts'
import { parseApiTime } from '../lib/api/meta/time.ts'
import type { Job } from '../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from './framework/controller.ts'

/** When the Job expires; undefined if it has no TTL or has not finished. Pure. */
export function jobExpiryMs(job: Job): number | undefined {
  const seconds = job.spec.ttlSecondsAfterFinished
  if (seconds === undefined || seconds === null || job.metadata.deletionTimestamp !== undefined)
    return undefined
  const ended = job.status.conditions?.find(
    ({ type, status }) => (type === 'Complete' || type === 'Failed') && status === 'True',
  )
  const endedMs = parseApiTime(ended?.lastTransitionTime)
  return endedMs === undefined ? undefined : endedMs + seconds * 1000
}

export const ttlAfterFinishedController: ControllerDefinition = {
  name: 'ttl-after-finished-controller',
  start: (setup) => {
    const when = (job: Job): boolean => jobExpiryMs(job) !== undefined
    setup.reconcileEach(jobs, { name: 'ttl-after-finished', when, reconcile })
  },
}

async function reconcile(context: ReconcileContext, job: Job): Promise<ReconcileResult | void> {
  const leftMs = (jobExpiryMs(job) ?? Infinity) - context.nowMs()
  if (leftMs > 0) return { requeueAfterMs: leftMs }
  await context.delete(jobs, job, { propagationPolicy: 'Foreground' })
}
