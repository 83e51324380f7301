/** Bugs in the controllers' framework: a missing barrier, a missing precondition or a lost wake-up. */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

/** These controllers pass the barrier although their caches of these resources have not caught up. */
function withoutBarrier(name: string, workload: string, controllers: RegExp, resources: RegExp): SourcePatch {
  const informer =
    "{ current: async () => {}, record: () => () => {}, state: () => cache.informer.state(), stale: { resourceVersion: () => 'Infinity' } }"
  const lagging = `(cache.lagging ??= { ...cache, informer: ${informer} })`
  return {
    name,
    workload,
    file: 'controllers/framework/caches.ts',
    find: 'setup.watch for them`, ) return cache',
    replace: `setup.watch for them\`); return ${controllers}.test(name) && ${resources}.test(resource.resource) ? ${lagging} : cache`,
  }
}

/** A confirmed reconcile sees each cache as far as it has got. */
function withoutSnapshot(name: string, workload: string): SourcePatch {
  const find = 'if (isExact) return recordings.forEach((recording) => recording.returnTo(revision))'
  return { name, workload, file: 'controllers/framework/snapshot.ts', find, replace: 'return' }
}

export const barrierBugs: readonly SourcePatch[] = [
  // Kubernetes issue 42639.
  withoutSnapshot('an-adoption-trusts-the-cached-owner', 'replicasets'),
  withoutSnapshot('a-claim-is-newer-than-the-cached-pods', 'devices'),
  withoutBarrier('a-replaced-statefulset-goes-on-working', 'statefulsets', /^statefulset-/, /^statefulsets$/),
  withoutBarrier('a-replicaset-trusts-its-cached-pods', 'replicasets', /^replicaset-/, /^pods$/),
  withoutBarrier('a-deleted-replicaset-creates-pods', 'replicasets', /^replicaset-/, /^replicasets$/),
  withoutBarrier('a-job-trusts-its-cached-pods', 'jobs', /^job-/, /^pods$/),
  withoutBarrier('a-daemonset-trusts-its-cached-pods', 'daemonsets', /^daemonset-/, /^pods$/),
  withoutBarrier('a-cronjob-trusts-its-cached-status', 'cronjobs', /^cronjob-/, /^cronjobs$/),
  withoutBarrier('a-cronjob-takes-an-uncached-job-for-deleted', 'cronjobs', /^cronjob-/, /^jobs$/),
  withoutBarrier('a-device-is-freed-because-its-pod-is-uncached', 'devices', /^resourceclaim-/, /^pods$/),
  withoutBarrier(
    'endpoints-are-deleted-because-their-service-is-uncached',
    'endpoints',
    /^endpoints-/,
    /^services$/,
  ),
  withoutBarrier(
    'a-token-is-deleted-because-its-account-is-uncached',
    'credentials',
    /^serviceaccount-token-/,
    /^serviceaccounts$/,
  ),
  withoutBarrier(
    'a-volume-is-released-because-its-claim-is-uncached',
    'volumes',
    /-binder-/,
    /^persistentvolumeclaims$/,
  ),
  withoutBarrier('a-volume-is-deleted-by-its-cached-policy', 'csi', /-binder-/, /^persistentvolumes$/),
  withoutBarrier('a-claim-is-released-because-its-pod-is-uncached', 'volumes', /claim-protection-/, /^pods$/),
  withoutBarrier('an-uncached-attachment-is-overlooked', 'csi', /-attach-detach-/, /^volumeattachments$/),
  withoutBarrier('a-quota-is-recounted-from-stale-caches', 'quota', /^resourcequota-/, /^(?!resourcequotas)/),
  withoutBarrier('the-pod-collector-trusts-its-cache-of-nodes', 'outages', /^pod-garbage-/, /^nodes$/),
  withoutBarrier('a-node-is-marked-by-its-cached-lease', 'outages', /^node-lifecycle-/, /^leases$/),
  {
    // Both guards must go: the barrier, and the version in the deletion.
    name: 'a-job-expires-by-its-cached-ttl',
    file: 'controllers/ttl-after-finished.ts',
    find: 'async function reconcile(context: ReconcileContext, job: Job): Promise<ReconcileResult | void> {',
    replace: `async function reconcile(context, job) {
      const kept = (context.config[job.metadata.uid] ??= {})
      if (jobExpiryMs(job) <= context.nowMs()) kept.job ??= { ...job, metadata: { ...job.metadata, resourceVersion: undefined } }
      job = kept.job ?? job`,
    workload: 'jobs',
  },
  {
    name: 'a-deletion-ignores-the-judged-version',
    file: 'controllers/framework/writes.ts',
    find: 'isBusy ? { uid } : { uid, resourceVersion }',
    replace: '{ uid }',
  },
  {
    name: 'a-deleted-object-wakes-no-reader',
    file: 'controllers/framework/reads.ts',
    find: 'this.#wake(object, undefined)',
    replace: '{}',
  },
  {
    name: 'every-write-counts-as-reversible',
    file: 'controllers/framework/run.ts',
    find: 'hasExpired || this.unconfirmed.size > 0',
    replace: 'false',
  },
]

/** Bugs that let one broken or busy object delay other work, for the layer `isolation`. */
export const isolationBugs: readonly SourcePatch[] = [
  {
    name: 'a-change-that-a-snapshot-has-hidden-wakes-nobody',
    file: 'controllers/framework/snapshot.ts',
    find: 'if (reader) readers.wakeForUndone(reader, undone)',
    replace: '',
  },
  {
    name: 'an-object-that-keeps-changing-is-never-deleted',
    file: 'controllers/framework/run.ts',
    find: 'const lostRacesMax = 3',
    replace: 'const lostRacesMax = Infinity',
  },
  {
    name: 'hung-requests-occupy-every-worker',
    file: 'controllers/framework/workers.ts',
    find: 'const workersMax = 100',
    replace: 'const workersMax = 5',
  },
  {
    name: 'the-outage-of-a-kind-is-forgotten',
    file: 'controllers/framework/all-kinds.ts',
    find: 'Math.min(startMs, outage?.sinceMs ?? startMs)',
    replace: 'startMs',
  },
  {
    name: 'a-cache-keeps-the-first-version-of-its-kind',
    file: 'controllers/framework/discovered-kinds.ts',
    find: 'kind.isServed && pathOf(kind.resource) === pathOf(resource)',
    replace: 'kind.isServed',
  },
  {
    name: 'a-quota-is-corrected-only-in-a-quiet-namespace',
    file: 'controllers/resource-quota/lost-charges.ts',
    find: 'this.#arrivals.push(arrival)',
    replace: 'this.#samples = []',
  },
]
